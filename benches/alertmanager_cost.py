#!/usr/bin/env python3
"""Print Alertmanager's CPU time on each path: alertmanager_cost.py TOCSIN MINUTES ALERTS...

Three Alertmanagers with 200 receivers get the same pushes: directly, through a forwarder,
and through a tocsin with a backup. ALERTS alerts keep firing, and are resent every minute.
Each second, ten more begin, and the ten that began a minute earlier resolve.
Needs root, and TOCSIN_PEERS=$(tests/peers.sh).
"""

import asyncio
import sys
import time
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory

from deployment import Deployment, peer
from processes import Response, call, cpu_seconds, free_address, listen_at

RECEIVERS, NAMES, RESOLVES, RESEND = 200, 200, 10, 60
PATHS = "Direct", "Forwarder", "Backup"
INHIBITION = {
    "source_matchers": ["severity=critical"],
    "target_matchers": ["severity=warning"],
    "equal": ["alertname", "instance"],
}


def alert(kind: str, number: int, start: float, end: float) -> dict[str, object]:
    """One in ten is critical. Each name belongs to one team."""
    labels = {
        "alertname": f"{kind}{number % NAMES}",
        "team": f"team-{number % RECEIVERS}",
        "instance": f"host-{number}.example.org",
        "severity": "warning" if number // NAMES % 10 else "critical",
    }
    return {
        "labels": labels,
        "annotations": {"summary": "The disk is almost full"},
        "startsAt": datetime.fromtimestamp(start, UTC).isoformat(),
        "endsAt": datetime.fromtimestamp(end, UTC).isoformat(),
        "generatorURL": "http://prometheus:9090/graph?g0.expr=disk_full",
    }


def pushes(second: int, began: int, steady: int) -> list[dict[str, object]]:
    """What a rule engine sends in that second."""
    now = began + second
    resent = range(second % RESEND, steady, RESEND)
    alerts = [alert("Steady", it, began, now + 4 * RESEND) for it in resent]
    for number in range(second * RESOLVES, (second + 1) * RESOLVES):
        alerts.append(alert("Brief", number, now, now + 4 * RESEND))
        if second >= RESEND:
            alerts.append(alert("Brief", number - RESEND * RESOLVES, now - RESEND, now))
    return alerts


class CostSite(Deployment):
    async def respond(self, path: str, content: bytes) -> Response:
        return 200, "", ""

    def routes(self, teams: list[str]) -> dict[str, object]:
        hooks = [{"url": f"http://{self.receivers}/"}]
        children = [{"matchers": [f"team={it}"], "receiver": it} for it in teams[1:]]
        return {
            "route": {
                "receiver": teams[0],
                "group_by": ["alertname"],
                "routes": children,
            },
            "receivers": [{"name": it, "webhook_configs": hooks} for it in teams],
        }

    async def set_up(self, path: str) -> str:
        """Return the URL to push to."""
        self.stack.callback((await listen_at(self.receivers, self.respond)).close)
        teams = [f"team-{it}" for it in range(RECEIVERS)]
        self.write("am.yml", self.routes(teams) | {"inhibit_rules": [INHIBITION]})
        api = free_address()
        flags = ["--config.file=am.yml", f"--cluster.listen-address={free_address()}"]
        await self.launch("alertmanager", api, *peer("prometheus-alertmanager"), *flags)
        if path == "Direct":
            return f"http://{api}/api/v2/alerts"

        entry = {"static_configs": [{"targets": [api]}]}
        self.write("forward.yml", {"alerting": {"alertmanagers": [entry]}})
        flags = ["--config.file=forward.yml", "--storage.path=tocsin"]
        if path == "Backup":
            self.write("backup.yml", self.routes(["backup"]))
            flags += ["--config.file=backup.yml", "--delivery.pagers=team-0/webhook"]
        await self.launch("tocsin", self.tocsin_api, self.program, *flags)
        return f"http://{self.tocsin_api}/api/v2/alerts"


async def measure(program: str, seconds: int, steady: int) -> list[float]:
    """Each path's CPU time, after every alert has been sent and has paged."""
    warm_up = 2 * RESEND
    with TemporaryDirectory() as root, ExitStack() as stack:
        sites = [CostSite(stack, Path(root, it), 0, program, True) for it in PATHS]
        urls = await asyncio.gather(*map(CostSite.set_up, sites, PATHS, strict=True))
        began, readings = int(time.time()), []

        for second in range(warm_up + seconds + 1):
            await asyncio.sleep(began + second - time.time())
            if second in (warm_up, warm_up + seconds):
                used = [cpu_seconds(it.processes["alertmanager"]) for it in sites]
                readings.append(used)
            body = pushes(second, began, steady)
            statuses = await asyncio.gather(*(call(url, body) for url in urls))
            if set(statuses) != {200}:
                sys.exit(f"A push has failed: {statuses}")

    return [after - before for before, after in zip(*readings, strict=True)]


async def main() -> None:
    if len(sys.argv) < 4 or not all(it.isdigit() for it in sys.argv[2:]):
        sys.exit(__doc__)
    program = str(Path(sys.argv[1]).resolve())
    minutes, *sizes = map(int, sys.argv[2:])

    for steady in sizes:
        used = await measure(program, minutes * 60, steady)
        for path, cpu in zip(PATHS, used, strict=True):
            cost = f"{cpu / minutes:.2f}s a minute, {cpu / used[0]:.2f} times the first"
            print(f"{steady:,} alerts, {path}: {cost}", flush=True)


if __name__ == "__main__":
    asyncio.run(main())
