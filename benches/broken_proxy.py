#!/usr/bin/env python3
"""Break and repair the nginx in front of an Alertmanager.

Each fault runs at two sites at once. Prometheus sends to nginx directly at one, and
through tocsin at the other, where a script also pushes events. Exits 1 if tocsin loses
an alert, unless that alert alone exceeds the body limit and the check names it.
Takes about 9m. Needs root, nginx, openssl, and TOCSIN_PEERS=$(tests/peers.sh).
"""

import argparse
import asyncio
import sys
import time
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from deployment import Deployment, minutes, peer
from nginx import FAULTS, Nginx, Setup
from processes import OPENER, Response, call, free_address, listen_at

WAVES, ALERTS_PER_WAVE = 5, 4
# One such alert fits in the body limit, and a wave does not.
ANNOTATIONS = {"description": "x" * 1500}
OVERSIZED = {"labels": {"alertname": "Oversized"}, "annotations": {"log": "x" * 99_000}}
# Prometheus resends each alert twice in this time.
DEADLINE = 180


@dataclass
class Timers:
    """In seconds. A wave of alerts starts at each of the fault's first evaluations."""

    evaluation: int
    resend_delay: int
    fault: int


# The fault outlasts an event's timeout.
DEFAULT = Timers(evaluation=15, resend_delay=60, fault=390)
QUICK = Timers(evaluation=1, resend_delay=1, fault=6)


async def eventually(condition: Callable[[], Awaitable[bool]]) -> bool:
    deadline = time.monotonic() + DEADLINE
    while not await condition():
        if time.monotonic() > deadline:
            return False
        await asyncio.sleep(0.5)
    return True


class Site(Deployment):
    def __init__(self, stack: ExitStack, directory: Path, program: str, timers: Timers):
        super().__init__(stack, directory, int(time.time()), program, has_log=False)
        self.timers, self.apis = timers, {0: free_address()}
        self.nginx = Nginx(stack, directory, self.apis[0], self.receivers)
        # The `key` labels of Prometheus's alerts, and of the script's.
        self.alerts = ["ready"]
        self.events: list[str] = []
        self.repaired_at = 0.0

    async def respond(self, path: str, content: bytes) -> Response:
        if path == "/metrics":
            series = "".join(f'broken{{key="{key}"}} 1\n' for key in self.alerts)
            return 200, "Content-Type: text/plain; version=0.0.4\r\n", series
        if path.startswith("/hang/"):
            await asyncio.sleep(self.timers.fault + DEADLINE)
            return 504, "", ""
        return await super().respond(path, content)

    def write_configs(self, entry: dict[str, object]) -> None:
        tocsin = {"static_configs": [{"targets": [self.tocsin_api]}]}
        job = {"job_name": "a", "static_configs": [{"targets": [self.receivers]}]}
        interval = f"{self.timers.evaluation}s"
        prometheus = {
            "global": {"scrape_interval": interval, "evaluation_interval": interval},
            "rule_files": ["rules.yml"],
            "scrape_configs": [job],
            "alerting": {"alertmanagers": [tocsin if self.program else entry]},
        }
        self.write("prometheus.yml", prometheus)
        self.write("forward.yml", {"alerting": {"alertmanagers": [entry]}})

        rule = {"alert": "Broken", "expr": "broken", "annotations": ANNOTATIONS}
        self.write("rules.yml", {"groups": [{"name": "benchmark", "rules": [rule]}]})

        route = {"receiver": "pager", "group_by": ["key"], "group_wait": "0s"}
        webhook = {"url": f"http://{self.receivers}/pager"}
        pager = {"name": "pager", "webhook_configs": [webhook]}
        self.write("alertmanager.yml", {"route": route, "receivers": [pager]})

    async def start_programs(self) -> None:
        self.stack.callback((await listen_at(self.receivers, self.respond)).close)
        await self.launch(
            "alertmanager",
            self.apis[0],
            *peer("prometheus-alertmanager"),
            "--config.file=alertmanager.yml",
            "--storage.path=alertmanager",
            "--cluster.listen-address=",
        )
        await self.nginx.apply(Setup())

        if self.program:
            flags = ["--config.file=forward.yml", "--storage.path=data"]
            await self.launch("tocsin", self.tocsin_api, self.program, *flags)
        await self.launch(
            "prometheus",
            self.prometheus_api,
            *peer("prometheus"),
            "--storage.tsdb.path=tsdb",
            "--config.file=prometheus.yml",
            f"--rules.alert.resend-delay={self.timers.resend_delay}s",
        )

    async def push(self, alerts: object) -> None:
        status = await call(f"http://{self.tocsin_api}/api/v2/alerts", alerts)
        if status != 200:
            sys.exit(f"{self.directory}: tocsin responded with {status}")

    async def fire(self, wave: int) -> None:
        self.alerts += [f"alert-{wave}-{n}" for n in range(ALERTS_PER_WAVE)]
        if self.program:
            keys = [f"event-{wave}-{n}" for n in range(ALERTS_PER_WAVE)]
            labels = [{"alertname": "JobFailed", "key": key} for key in keys]
            self.events += keys
            await self.push(
                [{"labels": it, "annotations": ANNOTATIONS} for it in labels]
            )

    def lost(self, keys: list[str]) -> int:
        return len(keys - self.first_pages("pager").keys())

    async def all_have_paged(self) -> bool:
        return self.lost(self.alerts + self.events) == 0

    async def tocsin_has_failed(self) -> bool:
        url = f"http://{self.tocsin_api}/metrics"
        with await asyncio.to_thread(OPENER.open, url, timeout=60) as response:
            lines = response.read().decode().splitlines()
        name = "prometheus_notifications_errors_total"
        return any(it.startswith(name) and not it.endswith(" 0") for it in lines)

    async def check_names_the_oversized_alert(self) -> bool:
        return "Oversized" in await self.tocsin("check")

    async def require(self, condition: Callable[[], Awaitable[bool]]) -> None:
        if not await eventually(condition):
            sys.exit(f"{self.directory}: timed out waiting for {condition.__name__}")

    async def run(self, fault: str) -> None:
        self.write_configs(self.nginx.entry(has_server_name=fault == "server_name"))
        await self.start_programs()
        await self.require(self.all_have_paged)

        await self.nginx.apply(FAULTS[fault])
        repair_at = self.now() + self.timers.fault
        if self.program and fault == "oversized_alert":
            await self.push([OVERSIZED])
            await self.require(self.check_names_the_oversized_alert)
        for wave in range(WAVES):
            await self.fire(wave)
            await asyncio.sleep(self.timers.evaluation)
        if self.program:
            await self.require(self.tocsin_has_failed)
        await self.sleep_until(repair_at)

        await self.nginx.apply(Setup())
        self.repaired_at = self.now()
        await eventually(self.all_have_paged)

    def delay(self) -> str:
        """From the repair to the last page."""
        seconds = max(self.first_pages("pager").values()) - self.repaired_at
        return minutes(seconds) if seconds > 0 else "before the repair"


async def compare(directory: Path, program: str, timers: Timers, fault: str) -> bool:
    """Print a row, and return whether tocsin has delivered everything."""
    with ExitStack() as stack:
        direct = Site(stack, directory / "direct", "", timers)
        tocsin = Site(stack, directory / "tocsin", program, timers)
        await asyncio.gather(direct.run(fault), tocsin.run(fault))

    alerts = f"{direct.lost(direct.alerts)} / {tocsin.lost(tocsin.alerts)}"
    oversized = ["Oversized"] if fault == "oversized_alert" else []
    events = tocsin.lost(tocsin.events + oversized)
    print(fault, alerts, events, f"{direct.delay()} / {tocsin.delay()}", sep=" | ")
    return await tocsin.all_have_paged()


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tocsin", type=Path)
    parser.add_argument("directory", type=Path, help="for each site's files and logs")
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS))
    parser.add_argument("--quick", action="store_true", help="shorten the timers")
    arguments = parser.parse_args()

    root, program = arguments.directory.resolve(), str(arguments.tocsin.resolve())
    timers = QUICK if arguments.quick else DEFAULT
    print("Prometheus / tocsin | alerts lost | events lost | repair to last page")
    rows = [compare(root / it, program, timers, it) for it in arguments.faults]
    if not all(await asyncio.gather(*rows)):
        sys.exit(f"tocsin has lost alerts. The logs are in {root}")


if __name__ == "__main__":
    asyncio.run(main())
