#!/usr/bin/env python3
"""Send storms to receivers of limited capacity: storms.py PROGRAM [SCENARIO...].

PROGRAM is tocsin or an Alertmanager. The scenarios run at the same time, each with a
process and a receiver of its own. Needs ntfy, nginx and openssl. Alertmanager
has no presets, so it skips 15-feishu.
"""

import asyncio
import json
import resource
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from processes import Response, call, free_address, listen_at, spawn, wait_for

GROUP_WAIT = 1
CLUSTER_SETTLES = 15
NGINX = """daemon off; pid nginx.pid; error_log /dev/null; worker_rlimit_nofile 16384;
events {{ worker_connections 16384; }}
http {{ access_log off; client_body_temp_path .; proxy_temp_path .; server {{
  listen {listen} ssl http2 backlog=4096; ssl_certificate cert; ssl_certificate_key key;
  location / {{ proxy_pass http://{upstream}; proxy_read_timeout 1h; }} }} }}"""

AWS_KEYS = "{region: us-east-1, access_key: a, secret_key: b}"
# Each service's own form of a rate limit: its integration, and its response.
OWN_LIMITS = {
    "sns": (
        "sns_configs: [{api_url: 'URL', topic_arn: ops, sigv4: " + AWS_KEYS + "}]",
        400,
        "<ErrorResponse><Error><Code>Throttling</Code></Error></ErrorResponse>",
    ),
    "wechat": (
        "wechat_configs: [{api_url: 'URL/', api_secret: a, corp_id: b}]",
        200,
        '{"errcode":45009}',
    ),
    "feishu": ("webhook_configs: [{url: 'URL', preset: feishu}]", 400, '{"code":9499}'),
}
# How many requests a service accepts in each window, by the window's seconds.
WINDOWS = {"windows": {1: 20, 60: 240}, "chat": {1: 1}, "pagerduty": {60: 120}}
# Alertmanager's webhook does not retry a 429, so the services with limits use this.
PAGERDUTY = (
    "pagerduty_configs: [{url: 'URL', routing_key: a,"
    " group: '{{ .GroupLabels.alertname }}',"
    " class: '{{ range .Alerts.Firing }}{{ .Labels.key }} {{ end }}'}]"
)
RETRY_AFTER = {"chat": 1, "maintenance": 3600}


@dataclass
class Scenario:
    """Times are seconds since the storm began. Each alert is a group.

    The pages have a destination of their own if `page_service` is set.
    """

    service: str
    groups: int
    end: int
    pages: tuple[int, ...] = (30,)
    page_receiver: str = "storm"
    seconds: float = 0
    has_proxy: bool = False
    timeout: str = ""
    storm_lasts: int = 3600
    silenced_at: int = 0
    open_files: int = 16384
    page_service: str = ""
    page_seconds: float = 0
    storm_starts: int = 0
    fires_again_at: int = 0
    peers: int = 1
    is_fallback: bool = False


EIGHT = tuple(range(30, 190, 20))
SCENARIOS = {
    "1": Scenario("ntfy", 300, 900, EIGHT, "other"),
    "2": Scenario("ntfy", 300, 290),
    "3": Scenario("ntfy", 300, 290, (), silenced_at=60),
    "4": Scenario("hangs", 200, 50, seconds=10, has_proxy=True),
    "5": Scenario("slow", 3000, 120, seconds=2, has_proxy=True, timeout="10s"),
    "6": Scenario("worker", 400, 290, seconds=0.5),
    "7": Scenario("slow", 800, 360, (3,), seconds=3, storm_lasts=8, open_files=1024),
    "8": Scenario("hangs", 1, 240, (100,), seconds=90),
    "9": Scenario("slow", 1, 290, (), seconds=80),
    "10": Scenario("rejects", 50, 60, seconds=3),
    "11a": Scenario("windows", 200, 60, ()),
    "11b": Scenario("windows", 600, 600, (), storm_lasts=280),
    "12": Scenario(
        "limits", 20, 360, seconds=3600, page_service="rejects", page_seconds=32
    ),
    "13": Scenario("chat", 150, 360, (0,), storm_starts=290, fires_again_at=303),
    "14": Scenario(
        "chat", 150, 70, (30,) * 15, "other", page_service="rejects", page_seconds=35
    ),
    "15": Scenario("limits", 50, 15, (), seconds=3600),
    "15-sns": Scenario("sns", 50, 15, ()),
    "15-wechat": Scenario("wechat", 50, 15, ()),
    "15-feishu": Scenario("feishu", 50, 15, ()),
    "16": Scenario(
        "limits", 300, 60, (0, 8, 16), "other", 4, page_service="maintenance"
    ),
    "17": Scenario("ntfy", 300, 290, EIGHT, "other", peers=3),
    "18": Scenario("pagerduty", 500, 240, (0, 0, 0), is_fallback=True),
}


def is_tocsin(program: str) -> bool:
    return "tocsin" in Path(program).name


def parse(content: bytes) -> tuple[str, list[str]]:
    """Return the group of a webhook or a PagerDuty event, and its firing alerts."""
    body = json.loads(content)
    if "payload" in body:
        return body["payload"]["group"], body["payload"].get("class", "").split()
    firing = [it["labels"]["key"] for it in body["alerts"] if it["status"] == "firing"]
    return body["groupLabels"]["alertname"], firing


class Run:
    """One scenario: its processes, and the receiver that counts."""

    def __init__(self, scenario: Scenario, stack: ExitStack) -> None:
        self.scenario, self.stack = scenario, stack
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.apis = [free_address() for _ in range(scenario.peers)]
        self.ntfy = free_address()
        self.began, self.worker = time.time(), asyncio.Lock()
        self.never = asyncio.Event()
        self.requests: list[float] = []
        self.copies: Counter[tuple[str, str]] = Counter()
        self.arrived: dict[str, float] = {}
        self.resolved: dict[str, float] = {}
        self.accepted: Counter[tuple[int, int]] = Counter()

    def now(self) -> float:
        return time.time() - self.began

    def time(self, offset: float) -> str:
        return datetime.fromtimestamp(self.began + offset, UTC).isoformat()

    def spawn(self, *command: str) -> None:
        limit = ["prlimit", f"--nofile={self.scenario.open_files}"]
        spawn(self.stack, self.directory, Path(command[0]).name, *limit, *command)

    def service_of(self, name: str) -> tuple[str, float]:
        it = self.scenario
        if name[0] == "p" and it.page_service:
            return it.page_service, it.page_seconds
        return it.service, it.seconds

    def count_in_windows(self, limits: dict[int, int]) -> int:
        windows = [(length, int(self.now() // length)) for length in limits]
        if any(self.accepted[window] >= limits[window[0]] for window in windows):
            return 429
        self.accepted.update(windows)
        return 200

    async def serve(self, name: str, path: str) -> int:
        service, seconds = self.service_of(name)
        if service in WINDOWS:
            return self.count_in_windows(WINDOWS[service])
        if service in ("limits", "maintenance"):
            return 429 if service == "maintenance" or self.now() < seconds else 200
        if service == "ntfy":
            return await call(f"http://{self.ntfy}{path}", name)
        if service == "rejects":
            return 500 if name == "s0" or self.now() < seconds else 200
        if service == "worker":
            async with self.worker:
                await asyncio.sleep(seconds)
        elif service == "slow":
            await asyncio.sleep(seconds)
        elif self.now() < seconds:
            await self.never.wait()
        return 200

    async def respond(self, path: str, content: bytes) -> Response:
        if "gettoken" in path:
            return 200, "", '{"access_token":"token"}'
        self.requests.append(self.now())
        if self.scenario.service in OWN_LIMITS:
            _, status, text = OWN_LIMITS[self.scenario.service]
            return status, "", text
        name, firing = parse(content)
        status = await self.serve(name, path)
        if status == 200 and firing:
            self.copies[firing[-1], "firing"] += 1
            self.arrived.setdefault(firing[-1], self.now())
        elif status == 200:
            self.copies[name, "resolved"] += 1
            self.resolved.setdefault(name, self.now())
        wait = RETRY_AFTER.get(self.service_of(name)[0])
        return status, f"Retry-After: {wait}\r\n" if wait and status == 429 else "", ""

    async def start_receiver(self) -> str:
        upstream = free_address()
        server = await listen_at(upstream, self.respond)
        self.stack.callback(server.close)
        self.stack.callback(self.never.set)
        if self.scenario.service == "ntfy":
            (self.directory / "ntfy.yml").write_text(f"listen-http: {self.ntfy}")
            self.spawn("ntfy", "serve", "--config=ntfy.yml")
            await wait_for(f"http://{self.ntfy}/v1/health")
        if not self.scenario.has_proxy:
            return f"http://{upstream}"
        listen = free_address()
        (self.directory / "nginx.conf").write_text(
            NGINX.format(listen=listen, upstream=upstream)
        )
        key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key"
        command = f"openssl req -x509 {key} -subj /CN=receiver -out cert".split()
        subprocess.run(command, cwd=self.directory, check=True, capture_output=True)
        self.spawn("nginx", "-p", str(self.directory), "-c", "nginx.conf")
        return f"https://{listen}"

    async def start(self, program: str) -> None:
        url = await self.start_receiver()
        timeout = self.scenario.timeout and f"timeout: {self.scenario.timeout},"
        tls = "http_config: {tls_config: {insecure_skip_verify: true}}"
        integration = f"webhook_configs: [{{url: 'URL', {timeout} {tls}}}]"
        if self.scenario.service in OWN_LIMITS:
            integration = OWN_LIMITS[self.scenario.service][0]
        elif self.scenario.service in (*WINDOWS, "limits"):
            integration = PAGERDUTY
        receivers = ", ".join(
            f"{{name: {to}, {integration.replace('URL', f'{url}/{to}')}}}"
            for to in ("storm", "other")
        )
        (self.directory / "alertmanager.yml").write_text(
            f"route: {{receiver: storm, group_by: [alertname], group_wait: {GROUP_WAIT}s,"
            " routes: [{receiver: other, matchers: [to=other]}]}\n"
            f"receivers: [{receivers}]"
        )
        flags = ["--config.file=alertmanager.yml"]
        if self.scenario.is_fallback and is_tocsin(program):
            flags += self.fallback_flags()
        peers = [free_address() for _ in self.apis] if len(self.apis) > 1 else [""]
        for number, (api, peer) in enumerate(zip(self.apis, peers, strict=True)):
            own = [f"--web.listen-address={api}", f"--storage.path=data{number}"]
            own += [f"--cluster.peer={other}" for other in peers if other != peer]
            self.spawn(program, *flags, *own, f"--cluster.listen-address={peer}")
        for api in self.apis:
            await wait_for(f"http://{api}/-/ready")
        if len(peers) > 1:
            await asyncio.sleep(CLUSTER_SETTLES)

    def fallback_flags(self) -> list[str]:
        """The Alertmanager is down, so all alerts are stranded together after 10s."""
        (self.directory / "prometheus.yml").write_text(
            "alerting: {alertmanagers: [{static_configs:"
            f" [{{targets: ['{free_address()}']}}]}}]}}"
        )
        return ["--config.file=prometheus.yml", "--delivery.fallback-after=10s"]

    async def post(self, path: str, body: object) -> None:
        await asyncio.gather(*(call(f"http://{api}{path}", body) for api in self.apis))

    async def fire(self, keys: list[str], to: str, at: int, lasts: int) -> None:
        """An alert's group is its key up to any dash."""
        await asyncio.sleep(at - self.now())
        is_old = self.scenario.is_fallback and keys[0][0] == "s"
        times = {
            "startsAt": self.time(at - 3600 if is_old else at),
            "endsAt": self.time(at + lasts),
        }
        alerts: list[dict[str, object]] = [
            {"labels": {"alertname": it.split("-")[0], "key": it, "to": to}, **times}
            for it in keys
        ]
        await self.post("/api/v2/alerts", alerts)

    async def silence(self, at: int) -> None:
        await asyncio.sleep(at - self.now())
        silence = {
            "matchers": [{"name": "to", "value": "storm", "isRegex": False}],
            "startsAt": self.time(0),
            "endsAt": self.time(3600),
            "createdBy": "benchmark",
            "comment": "storm",
        }
        await self.post("/api/v2/silences", silence)

    async def measure(self) -> str:
        it, self.began = self.scenario, time.time()
        storm = [f"s{number}" for number in range(it.groups)]
        pages = {f"p{number}": at for number, at in enumerate(it.pages)}
        if it.fires_again_at:
            pages["p0-again"] = it.fires_again_at
        await asyncio.gather(
            self.fire(storm, "storm", it.storm_starts, it.storm_lasts),
            *(self.fire([key], it.page_receiver, at, 240) for key, at in pages.items()),
            *([self.silence(it.silenced_at)] if it.silenced_at else []),
            asyncio.sleep(it.end),
        )
        never = float("inf")
        delays = [
            self.arrived.get(key, never) - at - GROUP_WAIT for key, at in pages.items()
        ]
        states = Counter(state for name, state in self.copies if name[0] == "s")
        last = max((self.arrived.get(name, 0) for name in storm), default=0)
        return (
            f"slowest page {max(delays, default=0):.1f}s, {states['firing']} groups"
            f" delivered by {last:.0f}s, {states['resolved']} resolved,"
            f" last resolve at {max(self.resolved.values(), default=0):.0f}s,"
            f" {self.copies.total() - len(self.copies)} duplicates,"
            f" {len(self.requests)} requests by {max(self.requests, default=0):.0f}s"
        )


async def run(program: str, name: str) -> None:
    with ExitStack() as stack:
        scenario = Run(SCENARIOS[name], stack)
        await scenario.start(program)
        print(f"{name}: {await scenario.measure()}", flush=True)


async def main() -> None:
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(SCENARIOS):
        sys.exit(__doc__)
    resource.setrlimit(resource.RLIMIT_NOFILE, (16384, 16384))
    program = str(Path(sys.argv[1]).resolve())
    supported = [it for it in SCENARIOS if is_tocsin(program) or it != "15-feishu"]
    await asyncio.gather(*(run(program, name) for name in sys.argv[2:] or supported))


if __name__ == "__main__":
    asyncio.run(main())
