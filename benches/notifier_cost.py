#!/usr/bin/env python3
"""Print the CPU time per forwarded alert: notifier_cost.py TOCSIN MINUTES.

Three Prometheus servers evaluate the same 10,000 alerts every 5s. One sends them nowhere,
one to three mock Alertmanagers, and one to a tocsin that forwards them to three mocks.
A notifier's cost is what its Prometheus needs beyond the first.
Needs root, and TOCSIN_PEERS=$(tests/peers.sh).
"""

import asyncio
import json
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from deployment import Deployment, peer
from processes import Response, cpu_seconds, free_address, listen_at

ALERTS, INTERVAL, REPLICAS = 10_000, 5, 3
SERIES = "".join(
    f'disk_full{{host="db-{n}.example.org",team="team-{n % 50}"}} 1\n'
    for n in range(ALERTS)
)
RULE = {
    "alert": "DiskFull",
    "expr": "disk_full",
    "labels": {"severity": "critical"},
    "annotations": {
        "summary": "The disk is full",
        "runbook_url": "https://runbooks.example.org/storage/disk-full",
    },
}


class CostSite(Deployment):
    def __init__(self, stack: ExitStack, directory: Path, program: str, sends: bool):
        super().__init__(stack, directory, int(time.time()), program, has_log=False)
        self.apis = {number: free_address() for number in range(REPLICAS * sends)}
        self.received = 0

    async def respond(self, path: str, content: bytes) -> Response:
        if path == "/metrics":
            return 200, "Content-Type: text/plain; version=0.0.4\r\n", SERIES
        if path == "/api/v2/status":
            return 200, "", json.dumps({"uptime": "2020-01-01T00:00:00.000Z"})
        self.received += content.count(b'"labels"')
        return 200, "", ""

    async def set_up(self) -> None:
        def alerting(*targets: str) -> dict[str, object]:
            entries = [{"static_configs": [{"targets": targets}]}] if targets else []
            return {"alerting": {"alertmanagers": entries}}

        for address in (self.receivers, *self.apis.values()):
            self.stack.callback((await listen_at(address, self.respond)).close)
        to_mocks = alerting(*self.apis.values())
        if self.program:
            self.write("forward.yml", to_mocks)
            flags = ["--config.file=forward.yml", "--storage.path=data"]
            await self.launch("tocsin", self.tocsin_api, self.program, *flags)

        job = {"job_name": "node", "static_configs": [{"targets": [self.receivers]}]}
        prometheus = {
            "global": {"scrape_interval": "20s", "evaluation_interval": f"{INTERVAL}s"},
            "rule_files": ["rules.yml"],
            "scrape_configs": [job],
        }
        to_tocsin = alerting(self.tocsin_api)
        self.write(
            "prometheus.yml", prometheus | (to_tocsin if self.program else to_mocks)
        )
        self.write("rules.yml", {"groups": [{"name": "cost", "rules": [RULE]}]})
        flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]
        flags.append("--rules.alert.resend-delay=1s")
        await self.launch(
            "prometheus", self.prometheus_api, *peer("prometheus"), *flags
        )

    async def measure(self, seconds: int) -> tuple[dict[str, float], float]:
        """Each program's CPU time, and how many alerts each mock has received."""
        before = {name: cpu_seconds(it) for name, it in self.processes.items()}
        self.received = 0
        await asyncio.sleep(seconds)
        used = {
            name: cpu_seconds(it) - before[name] for name, it in self.processes.items()
        }
        return used, self.received / REPLICAS


async def main() -> None:
    if len(sys.argv) != 3 or not sys.argv[2].isdigit():
        sys.exit(__doc__)
    program, seconds = str(Path(sys.argv[1]).resolve()), int(sys.argv[2]) * 60

    with TemporaryDirectory() as root, ExitStack() as stack:
        sites = [
            CostSite(stack, Path(root, "silent"), "", sends=False),
            CostSite(stack, Path(root, "direct"), "", sends=True),
            CostSite(stack, Path(root, "tocsin"), program, sends=True),
        ]
        await asyncio.gather(*(site.set_up() for site in sites))
        # The first scrape, and the alerts' first push.
        await asyncio.sleep(45)
        results = await asyncio.gather(*(site.measure(seconds) for site in sites))
        for site in sites:
            site.processes["prometheus"].kill()

    (silent, _), (direct, sent), (through, forwarded) = results
    for name, cpu, alerts in [
        ("Evaluating the rule", silent["prometheus"], seconds / INTERVAL * ALERTS),
        ("Prometheus to three", direct["prometheus"] - silent["prometheus"], sent),
        (
            "Prometheus to tocsin",
            through["prometheus"] - silent["prometheus"],
            forwarded,
        ),
        ("tocsin to three", through["tocsin"], forwarded),
    ]:
        print(f"{name}: {cpu / alerts * 1e6:.1f}µs for each of {alerts:,.0f} alerts")


if __name__ == "__main__":
    asyncio.run(main())
