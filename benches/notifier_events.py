"""The part of notifier.py in which scripts push events around a fault of Alertmanager.

They push to one Alertmanager, either directly or through a forwarder, and retry as the
curl of docs/scripts.md does. Every timer has its default.
"""

import asyncio
import json
import subprocess
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

from counter_proxy import copy
from deployment import Deployment, Firing, peer
from processes import free_address, listen_at, stop

FAULT_AT = 90
RESOLVE_TIMEOUT = 300
CURL = "curl --fail --retry 10 --retry-all-errors --retry-max-time 60 --max-time 30"


class EventSite(Deployment):
    def __init__(self, stack: ExitStack, directory: Path, began: int, program: str):
        super().__init__(stack, directory, began, program, has_log=True)
        self.apis, self.peers = {0: free_address()}, {0: free_address()}
        # Alertmanager is behind a proxy, so that it can be cut off.
        self.proxy, self.is_cut_off = free_address(), False
        self.connections: list[asyncio.StreamWriter] = []

    async def relay(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self.connections.append(writer)
        with suppress(OSError, asyncio.CancelledError):
            if not self.is_cut_off:
                host, port = self.apis[0].split(":")
                responses, upstream = await asyncio.open_connection(host, port)
                await asyncio.gather(copy(reader, upstream), copy(responses, writer))
        writer.close()

    async def start_alertmanager(self) -> None:
        await self.launch(
            "alertmanager",
            self.apis[0],
            *peer("prometheus-alertmanager"),
            "--config.file=alertmanager.yml",
            "--storage.path=alertmanager",
            f"--cluster.listen-address={self.peers[0]}",
        )

    async def start_tocsin(self) -> None:
        flags = ["--config.file=forward.yml", "--storage.path=data"]
        await self.launch("tocsin", self.tocsin_api, self.program, *flags)

    async def set_up(self) -> None:
        route = {"receiver": "pager", "group_by": ["alertname"]}
        webhook = {"url": f"http://{self.receivers}/pager"}
        pager = {"name": "pager", "webhook_configs": [webhook]}
        entry = {"static_configs": [{"targets": [self.proxy]}]}
        self.write("alertmanager.yml", {"route": route, "receivers": [pager]})
        self.write("forward.yml", {"alerting": {"alertmanagers": [entry]}})

        self.stack.callback((await listen_at(self.receivers, self.respond)).close)
        host, port = self.proxy.split(":")
        self.stack.callback((await asyncio.start_server(self.relay, host, port)).close)
        await self.start_alertmanager()
        if self.program:
            await self.start_tocsin()

    async def push(self, name: str, at: int, ends_in: int | None) -> None:
        await self.sleep_until(at)
        alert: dict[str, object] = {"labels": {"alertname": name}}
        if ends_in is not None:
            end = datetime.now(UTC) + timedelta(seconds=ends_in)
            alert["endsAt"] = end.isoformat()

        url = f"http://{self.tocsin_api if self.program else self.proxy}/api/v2/alerts"
        command = [*CURL.split(), "-s", "--noproxy", "*", "--json", json.dumps([alert])]
        curl = await asyncio.create_subprocess_exec(
            *command, url, stdout=subprocess.DEVNULL
        )
        await curl.wait()


async def healthy(_site: EventSite, _seconds: int) -> None:
    pass


async def stopped(site: EventSite, seconds: int) -> None:
    await stop(site.processes["alertmanager"])
    await asyncio.sleep(seconds)
    await site.start_alertmanager()


async def killed(site: EventSite, seconds: int) -> None:
    site.processes["alertmanager"].kill()
    await asyncio.sleep(seconds)
    await site.start_alertmanager()


async def cut_off(site: EventSite, seconds: int) -> None:
    site.is_cut_off = True
    for connection in site.connections:
        connection.close()
    await asyncio.sleep(seconds)
    site.is_cut_off = False


async def stopped_and_tocsin_killed(site: EventSite, seconds: int) -> None:
    """tocsin is down for 20s, around the pushes in the middle of the outage."""
    outage = asyncio.create_task(stopped(site, seconds))
    if site.program:
        await asyncio.sleep(seconds / 2 - 10)
        site.processes["tocsin"].kill()
        await asyncio.sleep(20)
        await site.start_tocsin()
    await outage


FAULTS: list[tuple[Callable[[EventSite, int], Awaitable[None]], int]] = [
    (healthy, 180),
    (stopped, 10),
    (killed, 10),
    (stopped, 420),
    (cut_off, 420),
    (stopped_and_tocsin_killed, 180),
]
CASES = {f"{fault.__name__}_{seconds}s": (fault, seconds) for fault, seconds in FAULTS}
# Each push has its delay, and the time from it to its `endsAt`.
SENDERS: dict[str, list[tuple[int, int | None]]] = {
    "once": [(0, None)],
    "with_end": [(0, 600)],
    "repeated": [(0, None), (60, None), (120, None)],
    "resolved": [(0, None), (120, 0)],
}


async def run(site: EventSite, case: str, has_fault: bool) -> dict[str, Firing]:
    fault, seconds = CASES[case]
    await site.set_up()

    firings: dict[str, Firing] = {}
    async with asyncio.TaskGroup() as tasks:
        for offset in (-60, -10, 2, seconds // 2, seconds + 15):
            for sender, pushes in SENDERS.items():
                name, start = f"{sender}{offset:+}", FAULT_AT + offset
                for delay, ends_in in pushes:
                    tasks.create_task(site.push(name, start + delay, ends_in))
                    lasts = RESOLVE_TIMEOUT if ends_in is None else ends_in
                    firings[name] = Firing(name, start, start + delay + lasts)
        await site.sleep_until(FAULT_AT)
        if has_fault:
            await fault(site, seconds)

    return firings
