#!/usr/bin/env python3
"""Compare forwarding with direct pushes: notifier.py TOCSIN DIRECTORY prometheus|events.

Each case runs at two sites at once. The senders push to Alertmanager directly at one,
and only through tocsin at the other. Prometheus sends to three clustered Alertmanagers,
and scripts push their events to one. Either part takes about 25m, and leaves
each site's logs and messages in DIRECTORY.
Needs root, and TOCSIN_PEERS=$(tests/peers.sh).
"""

import asyncio
import sys
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from signal import SIGHUP

import notifier_events
from counter_proxy import copy
from deployment import Deployment, minutes, next_start, peer, timed_rule
from processes import Response, free_address, listen_at, read_request

# Each has its start and its end. The durations vary from 1m to 5m57s. If they were
# multiples of group_interval, every resolve would race with a flush.
FIRINGS = {f"f{n}": (n * 10, n * 10 + 60 + n * 11 % 28 * 11) for n in range(28)}
FAULT_AT, END = 60, 1380
COLUMNS = "pages lost | resolves lost | extra pages | extra resolves | worst delay"
STANDING = "".join(f'standing{{n="{n}"}} 1\n' for n in range(1000))
ALERTMANAGER = """
route:
  receiver: pager
  group_by: [alertname]
  routes: [{receiver: none, matchers: [alertname=Standing]}]
receivers: [{name: none}, {name: pager, webhook_configs: [{url: 'http://URL/pager'}]}]
"""


class Site(Deployment):
    def __init__(self, stack: ExitStack, directory: Path, began: int, program: str):
        super().__init__(stack, directory, began, program, has_log=True)
        self.apis = {number: free_address() for number in range(3)}
        self.peers = {number: free_address() for number in range(3)}
        # The first Alertmanager is behind a proxy, which delays each request.
        self.proxy, self.delay = free_address(), 0.0
        self.targets = [self.proxy, self.apis[1], self.apis[2]]
        self.notifier = "tocsin" if program else "prometheus"

    async def respond(self, path: str, content: bytes) -> Response:
        if path == "/metrics":
            return 200, "Content-Type: text/plain; version=0.0.4\r\n", STANDING
        return await super().respond(path, content)

    async def relay(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        with suppress(OSError, EOFError, asyncio.CancelledError):
            responses, upstream = await asyncio.open_connection(
                *self.apis[0].split(":")
            )
            copying = asyncio.create_task(copy(responses, writer))
            self.stack.callback(copying.cancel)
            while True:
                head, body = await read_request(reader)
                if head.startswith(b"POST") or self.delay > END:
                    await asyncio.sleep(self.delay)
                upstream.write(head + body)
        writer.close()

    def write_configs(self, timeout: str = "10s") -> None:
        found = {"file_sd_configs": [{"files": ["targets.json"]}], "timeout": timeout}
        tocsin = {"static_configs": [{"targets": [self.tocsin_api]}]}
        job = {"job_name": "a", "static_configs": [{"targets": [self.receivers]}]}
        prometheus = {
            "global": {"scrape_interval": "15s", "evaluation_interval": "15s"},
            "rule_files": ["rules.yml"],
            "scrape_configs": [job],
            "alerting": {"alertmanagers": [tocsin if self.program else found]},
        }
        self.write("prometheus.yml", prometheus)
        self.write("forward.yml", {"alerting": {"alertmanagers": [found]}})

    async def start_alertmanager(self, number: int) -> None:
        await self.launch(
            f"alertmanager{number}",
            self.apis[number],
            *peer("prometheus-alertmanager", "0.33"),
            "--config.file=alertmanager.yml",
            f"--storage.path=alertmanager{number}",
            # The name decides the position. The proxied replica waits longest.
            f"--cluster.peer-name=replica{2 - number}",
            f"--cluster.listen-address={self.peers[number]}",
            *(f"--cluster.peer={it}" for n, it in self.peers.items() if n != number),
        )

    async def start_tocsin(self) -> None:
        flags = ["--config.file=forward.yml", "--storage.path=data"]
        await self.launch("tocsin", self.tocsin_api, self.program, *flags)

    async def set_up(self) -> None:
        rules = [
            timed_rule(name, self.began + start, self.began + end)
            for name, (start, end) in FIRINGS.items()
        ]
        rules.append({"alert": "Standing", "expr": "standing"})
        self.write("rules.yml", {"groups": [{"name": "benchmark", "rules": rules}]})
        self.write("targets.json", [{"targets": self.targets}])
        self.write_configs()
        config = ALERTMANAGER.replace("URL", self.receivers)
        (self.directory / "alertmanager.yml").write_text(config)
        self.stack.callback((await listen_at(self.receivers, self.respond)).close)
        host, port = self.proxy.split(":")
        self.stack.callback((await asyncio.start_server(self.relay, host, port)).close)
        await asyncio.gather(*map(self.start_alertmanager, range(3)))
        if self.program:
            await self.start_tocsin()
        await self.start_prometheus()


async def healthy(_: Site) -> None:
    pass


async def one_is_slow(site: Site) -> None:
    site.delay = 5


async def one_is_dead(site: Site) -> None:
    site.processes["alertmanager1"].kill()


async def one_never_responds(site: Site) -> None:
    site.delay = END + 1


async def all_are_killed(site: Site) -> None:
    for number in range(3):
        site.processes[f"alertmanager{number}"].kill()
    await asyncio.sleep(180)
    await asyncio.gather(*map(site.start_alertmanager, range(3)))


async def discovery_flaps(site: Site) -> None:
    for _ in range(8):
        site.write("targets.json", [])
        await asyncio.sleep(10)
        site.write("targets.json", [{"targets": site.targets}])
        await asyncio.sleep(17)


async def entry_changes(site: Site) -> None:
    for number in range(24):
        site.write_configs(f"{11 + number}s")
        site.processes[site.notifier].send_signal(SIGHUP)
        await asyncio.sleep(9)


async def notifier_is_killed(site: Site) -> None:
    for _ in range(3):
        site.processes[site.notifier].kill()
        await asyncio.sleep(20)
        await (site.start_tocsin() if site.program else site.start_prometheus())
        await asyncio.sleep(50)


FAULTS: list[Callable[[Site], Awaitable[None]]] = [
    healthy,
    one_is_slow,
    one_is_dead,
    one_never_responds,
    all_are_killed,
    discovery_flaps,
    entry_changes,
    notifier_is_killed,
]
CASES = {fault.__name__: fault for fault in FAULTS}


async def run(site: Site, case: str) -> dict[str, int]:
    """Return the start of each firing."""
    await site.set_up()
    await site.sleep_until(FAULT_AT)
    await CASES[case](site)
    await site.sleep_until(END)
    return {name: start for name, (start, _) in FIRINGS.items()}


def result(site: Deployment, starts: dict[str, int]) -> list[str]:
    """The values of COLUMNS."""
    pages = site.first_pages("pager")
    unresolved = extra_pages = extra_resolves = 0
    for name in pages:
        states = [bool(it.firing) for it in site.messages if f'"{name}"' in it.group]
        unresolved += states[-1]
        extra_pages += states.count(True) - 1
        extra_resolves += max(states.count(False) - 1, 0)

    delay = max((at - starts[name] for name, at in pages.items()), default=0)
    counts = [len(starts) - len(pages), unresolved, extra_pages, extra_resolves]
    return [*map(str, counts), minutes(delay)]


async def measure(directory: Path, began: int, program: str, case: str) -> list[str]:
    site: Deployment
    with ExitStack() as stack:
        if case in CASES:
            site = Site(stack, directory, began, program)
            starts = await run(site, case)
        else:
            site = notifier_events.EventSite(stack, directory, began, program)
            starts = await notifier_events.run(site, case)
    return result(site, starts)


async def compare(directory: Path, began: int, case: str) -> str:
    results = await asyncio.gather(
        measure(directory / "direct", began, "", case),
        measure(directory / "tocsin", began, str(Path(sys.argv[1]).resolve()), case),
    )
    return " | ".join(
        [case, *(" / ".join(pair) for pair in zip(*results, strict=True))]
    )


async def main() -> None:
    parts = {"prometheus": list(CASES), "events": list(notifier_events.CASES)}
    if len(sys.argv) != 4 or sys.argv[3] not in parts:
        sys.exit(__doc__)

    root, began = Path(sys.argv[2]).resolve(), next_start() + 30
    rows = [compare(root / case, began, case) for case in parts[sys.argv[3]]]
    print(f"direct / tocsin | {COLUMNS}")
    print(*await asyncio.gather(*rows), sep="\n")


if __name__ == "__main__":
    asyncio.run(main())
