"""A real Prometheus, its Alertmanagers and a sidecar, with mock receivers.

Prometheus scrapes and evaluates every 30s, as in kube-prometheus-stack. Every other
timer has its default. Needs root, and TOCSIN_PEERS=$(tests/peers.sh).
"""

import asyncio
import json
import math
import os
import re
import subprocess
import sys
import time
from contextlib import ExitStack
from dataclasses import asdict, dataclass
from datetime import datetime
from functools import cache
from pathlib import Path

from counter_proxy import CounterProxy
from processes import Process, Response, free_address, listen_at, spawn, stop, wait_for

Rule = dict[str, object]

ALERTMANAGER = """
route:
  receiver: chat
  group_by: [namespace]
  routes: [{receiver: pager, matchers: [severity=critical]}]
inhibit_rules:
  - {source_matchers: [alertname=Watchdog], target_matchers: [muted=true]}
receivers:
  - {name: chat, webhook_configs: [{url: 'URL/chat'}]}
  - {name: pager, PAGER}
"""
KEYS = "{{ range .Alerts.Firing }}{{ or .Labels.key .Labels.alertname }} {{ end }}"
PAGERS = {
    "pagerduty": {"url": "URL/pager", "routing_key": "a", "class": KEYS},
    "webhook": {"url": "URL/pager"},
}
# Debian's builds read their templates from there.
SHARE = "/usr/share/prometheus"
WITH_SHARE = f'mkdir -p {SHARE} && mount --bind "$0" {SHARE} && exec "$@"'
WATCHDOG: Rule = {"alert": "Watchdog", "expr": "vector(1)"}


@dataclass
class Fault:
    """The pager returns `status` between two times. With None, it hangs."""

    status: int | None
    start: float = 0
    end: float = math.inf


@dataclass
class Firing:
    group: str
    start: int
    end: int


@dataclass
class Message:
    """A delivered notification. `firing` has each alert's `key` label, or its name."""

    at: float
    receiver: str
    group: str
    firing: list[str]


def version_of(program: Path) -> list[int]:
    """From PACKAGE_VERSION/usr/bin/PROGRAM. As text, 3.5 would be newer than 3.14."""
    return [int(number) for number in re.findall(r"\d+", program.parents[2].name)]


@cache
def peer(package: str) -> tuple[str, ...]:
    """The command that runs a package's newest server. The first call names it."""
    directory = Path(os.environ.get("TOCSIN_PEERS", "")).resolve()
    found = directory.glob(f"{package}_*/usr/bin/{package}")
    program = max(found, key=version_of, default=None)
    if program is None:
        sys.exit(f"{package} is missing. Run: export TOCSIN_PEERS=$(tests/peers.sh)")

    print(program.parents[2].name.replace("_", " "), flush=True)
    share = program.parents[1] / "share/prometheus"
    return "unshare", "--mount", "sh", "-c", WITH_SHARE, str(share), str(program)


def next_start() -> int:
    """Leaves time for the startup. Each run meets the evaluations in the same phase."""
    return (int(time.time()) // 30 + 2) * 30


def timed_rule(name: str, start: float, end: float, **labels: str) -> Rule:
    """A rule that fires between two Unix times."""
    expression = f"vector(time()) >= {start} < {end}"
    return {"alert": name, "expr": expression, "labels": labels}


def minutes(seconds: float) -> str:
    whole, rest = divmod(abs(round(seconds)), 60)
    sign = "-" if round(seconds) < 0 else ""
    return f"{sign}{whole}m{rest:02}s"


class Deployment:
    """Times are seconds since `began`. Without `program`, there is no sidecar.

    `has_log` selects two clustered Alertmanagers, or one with clustering off.
    """

    def __init__(
        self, stack: ExitStack, directory: Path, began: int, program: str, has_log: bool
    ) -> None:
        self.stack, self.directory, self.began = stack, directory, began
        self.program, self.has_log = program, has_log
        self.receivers, self.prometheus_api = free_address(), free_address()
        self.tocsin_api = free_address()
        self.apis: dict[int, str] = {}
        self.peers: dict[int, str] = {}
        self.processes: dict[str, Process] = {}
        self.commands: dict[str, list[str]] = {}
        self.pager_type = "pagerduty"
        self.fault: Fault | None = None
        # Alertmanager's first request after each of these times gets a 429.
        self.rate_limits: list[int] = []
        self.has_inconsistent_reads = False
        self.proxies: list[CounterProxy] = []
        self.messages: list[Message] = []
        # The annotations of each `PagesMissed` that arrived as firing.
        self.pages_missed: list[dict[str, str]] = []
        # Each `startsAt` that a webhook has received, by alert.
        self.fired_at: dict[str, float] = {}
        directory.mkdir(parents=True)

    def now(self) -> float:
        return time.time() - self.began

    async def sleep_until(self, at: float) -> None:
        await asyncio.sleep(at - self.now())

    def write(self, name: str, value: object) -> None:
        (self.directory / name).write_text(json.dumps(value))

    def first_pages(self, receiver: str) -> dict[str, float]:
        """When `receiver` first got each alert as firing."""
        messages = (it for it in reversed(self.messages) if it.receiver == receiver)
        return {key: it.at for it in messages for key in it.firing}

    async def respond(self, path: str, content: bytes) -> Response:
        receiver, body, fault = path[1:], json.loads(content), self.fault
        is_limited = self.rate_limits and self.rate_limits[0] <= self.now()
        if receiver != "backup" and is_limited:
            self.rate_limits.pop(0)
            return 429, "", ""
        if receiver == "pager" and fault and fault.start <= self.now() < fault.end:
            if fault.status is None:
                await self.sleep_until(fault.end)
            return fault.status or 504, "", ""
        if "groupKey" in body:
            self.record(receiver, body["groupKey"], self.read_webhook(content))
            return 200, "", ""
        keys = body["payload"].get("class", "").split()
        self.record(receiver, body["dedup_key"], keys)
        return 202, "", '{"status":"success"}'

    def read_webhook(self, content: bytes) -> list[str]:
        keys = []
        for alert in json.loads(content)["alerts"]:
            if alert["status"] == "firing":
                keys.append(alert["labels"].get("key", alert["labels"]["alertname"]))
                start = datetime.fromisoformat(alert["startsAt"]).timestamp()
                self.fired_at.setdefault(keys[-1], start - self.began)
                if keys[-1] == "PagesMissed":
                    self.pages_missed.append(alert["annotations"])
        return keys

    def record(self, receiver: str, group: str, firing: list[str]) -> None:
        self.messages.append(Message(self.now(), receiver, group, firing))
        with (self.directory / "messages.jsonl").open("a") as file:
            print(json.dumps(asdict(self.messages[-1])), file=file)

    async def launch(self, name: str, address: str, *command: str) -> None:
        flag = f"--web.listen-address={address}"
        self.commands[name] = [*command, flag]
        self.processes[name] = spawn(self.stack, self.directory, name, *command, flag)
        await wait_for(f"http://{address}/-/ready")

    async def replace_alertmanager(self, number: int) -> None:
        """Like a pod on an emptyDir, the new one has another address and no data."""
        name = f"alertmanager{number}"
        if name in self.processes:
            await stop(self.processes[name])
        self.apis[number] = free_address()
        self.peers[number] = free_address() if self.has_log else ""
        await self.launch(
            name,
            self.apis[number],
            *peer("prometheus-alertmanager"),
            "--config.file=alertmanager.yml",
            f"--storage.path=alertmanager-{self.apis[number]}",
            f"--cluster.listen-address={self.peers[number]}",
            *(f"--cluster.peer={it}" for n, it in self.peers.items() if n != number),
        )
        if self.has_inconsistent_reads:
            proxy = CounterProxy(self.apis[number], f"{self.directory.name}/{number}")
            self.proxies.append(proxy)
            self.apis[number] = free_address()
            self.stack.callback((await proxy.listen_at(self.apis[number])).close)
        self.write("alertmanagers.json", [{"targets": list(self.apis.values())}])

    async def start_prometheus(self) -> None:
        flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]
        program = peer("prometheus")
        await self.launch("prometheus", self.prometheus_api, *program, *flags)

    async def start_tocsin(self) -> None:
        await self.launch(
            "tocsin",
            self.tocsin_api,
            self.program,
            f"--prometheus.url=http://{self.prometheus_api}",
            "--config.file=fallback.yml",
            f"--delivery.pagers=pager/{self.pager_type}",
            "--storage.path=data",
        )

    async def tocsin(self, *arguments: str) -> str:
        """Run a command against the sidecar, and return its output."""
        url = f"--tocsin.url=http://{self.tocsin_api}"
        process = await asyncio.create_subprocess_exec(
            self.program, *arguments, url, stdout=subprocess.PIPE
        )
        return (await process.communicate())[0].decode()

    def configure(self, rules: list[Rule]) -> None:
        """Follows the README."""
        url = f"http://{self.receivers}"
        route = {
            "receiver": "backup",
            "group_by": ["alertname"],
            "group_interval": "1m",
        }
        entry = {"static_configs": [{"targets": [self.tocsin_api]}], "timeout": "2s"}
        backup = {"name": "backup", "webhook_configs": [{"url": f"{url}/backup"}]}
        found = {"file_sd_configs": [{"files": ["alertmanagers.json"]}]}
        prometheus = {
            "global": {"scrape_interval": "30s", "evaluation_interval": "30s"},
            "rule_files": ["rules.yml"],
            "scrape_configs": [found | {"job_name": "alertmanager"}],
            "alerting": {"alertmanagers": [found, entry] if self.program else [found]},
        }
        group = {"name": "benchmark", "rules": [WATCHDOG, *rules]}
        self.write("fallback.yml", {"route": route, "receivers": [backup]})
        self.write("prometheus.yml", prometheus)
        self.write("rules.yml", {"groups": [group]})
        pager = f"{self.pager_type}_configs: [{json.dumps(PAGERS[self.pager_type])}]"
        config = ALERTMANAGER.replace("PAGER", pager).replace("URL", url)
        (self.directory / "alertmanager.yml").write_text(config)

    async def start(self, rules: list[Rule]) -> None:
        self.configure(rules)
        self.stack.callback((await listen_at(self.receivers, self.respond)).close)
        for number in range(2 if self.has_log else 1):
            await self.replace_alertmanager(number)
        await self.start_prometheus()
        if self.program:
            await self.start_tocsin()
            await self.tocsin("check", "--drill")
