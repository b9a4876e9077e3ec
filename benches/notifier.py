#!/usr/bin/env python3
"""Compare forwarding with direct pushes: notifier.py TOCSIN DIRECTORY PART [CASE...].

PART is `prometheus` or `events`.
Each case runs at two sites at once. The senders push to Alertmanager directly at one,
and only through tocsin at the other. A page is due if a site without the fault sends it.
Prometheus sends to three clustered Alertmanagers, and scripts push their events to one.
Either part takes about 27m, and leaves each site's logs and messages in DIRECTORY.
It prints a Markdown table, in which bold marks each count that is worse with tocsin.
Needs root, and TOCSIN_PEERS=$(tests/peers.sh).
"""

import asyncio
import os
import socket
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from functools import cache, partial
from pathlib import Path
from signal import SIGCONT, SIGHUP, SIGSTOP

import notifier_events
from counter_proxy import copy
from deployment import Deployment, Firing, minutes, peer, timed_rule
from processes import (
    Response,
    free_address,
    listen_at,
    read_request,
    spawn,
    stop,
    wait_for,
)

FAULT_AT, RESTART_AT = 60, 210
# A replica that receives nothing after the fault keeps its alerts for their validity of
# 4m and the grace of 15m. It resolves them within a group_interval of 5m.
END = FAULT_AT + (4 + 15 + 5) * 60
# The counts that decide which path is worse, from the gravest.
HARMS = ("pages lost", "false resolves", "open incidents", "repeated pages")
# Flushes come 30s after an evaluation, and then every 5m. At an interval of 15s, each
# would race with that moment's resolves. At this one, they fall between evaluations.
EVALUATION = 12
# Of a push to Alertmanager.
TIMEOUT = 10
# More than one of Prometheus's batches. All sites resend these at the same moment, and
# 1,000 each would saturate two cores then.
STANDING = "".join(f'standing{{n="{n}"}} 1\n' for n in range(300))
ALERTMANAGER = """
route:
  receiver: pager
  group_by: [alertname]
  routes: [{receiver: none, matchers: [alertname=Standing]}]
receivers: [{name: none}, {name: pager, webhook_configs: [{url: 'http://URL/pager'}]}]
"""
# The Alertmanager that pages first. It has its own user ID, by which a routing rule
# selects its connections. The capability lets it use root's files.
FIRST, FIRST_UID = 2, 65534
AS_FIRST = f"""setpriv --reuid={FIRST_UID}
    --inh-caps=+dac_override --ambient-caps=+dac_override""".split()
# Passes stdin on as systemd passes a socket.
ACTIVATE = 'LISTEN_PID=$$ LISTEN_FDS=1 exec "$@" --web.systemd-socket 3<&0 </dev/null'
# Routing rules apply to loopback only if they come before the table `local`.
IN_NAMESPACE = """ip link set lo up
ip rule add pref 100 lookup local
ip rule del pref 0
TOCSIN_BENCHMARK_NAMESPACE=1 exec "$@"
"""


def usual_firings() -> dict[str, Firing]:
    """28 groups of one alert, and 28 in which a short alert precedes a long one."""
    firings = {}
    for n in range(28):
        # The durations vary from 1m to 5m57s.
        start, end = n * 10, n * 10 + 60 + n * 11 % 28 * 11
        firings[f"single{n}"] = Firing(f"single{n}", start, end)
        firings[f"short{n}"] = Firing(f"pair{n}", start, start + 45)
        firings[f"long{n}"] = Firing(f"pair{n}", start + 15, end)
    return firings


def lasting_firings() -> dict[str, Firing]:
    """Eight groups that begin before the fault, and outlast a push's validity.

    Four end within the grace. The others fire until after the run, because the grace
    only postpones the timeout at a replica that receives nothing.
    """
    firings = {}
    for n in range(4):
        firings[f"lasting{n}"] = Firing(f"lasting{n}", n * 10, n * 10 + 900)
        firings[f"endless{n}"] = Firing(f"endless{n}", n * 10, 2 * END)
    return firings


def joining_firings() -> dict[str, Firing]:
    """Ten groups that have paged, and that an alert joins just before the restart."""
    firings, end = {}, RESTART_AT + 225
    for n in range(10):
        firings[f"old{n}"] = Firing(f"joined{n}", n * 15, end)
        firings[f"new{n}"] = Firing(f"joined{n}", RESTART_AT - 15, end)
    return firings


class Site(Deployment):
    def __init__(self, stack: ExitStack, directory: Path, began: int, program: str):
        super().__init__(stack, directory, began, program, has_log=True)
        self.apis = {number: free_address() for number in range(3)}
        self.peers = {number: free_address() for number in range(3)}
        # These Alertmanagers are behind a proxy, which delays each push.
        self.relays, self.delay = {0: free_address()}, 0.0
        self.notifier = "tocsin" if program else "prometheus"
        self.firings = usual_firings() | lasting_firings()
        self.alertmanager_flags: list[str] = []
        # With socket activation, tocsin's socket outlives the process.
        self.socket: socket.socket | None = None

    def targets(self) -> list[str]:
        return list((self.apis | self.relays).values())

    async def respond(self, path: str, content: bytes) -> Response:
        if path == "/metrics":
            return 200, "Content-Type: text/plain; version=0.0.4\r\n", STANDING
        return await super().respond(path, content)

    async def relay(
        self, number: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """A request arrives even if its sender has stopped waiting."""
        with suppress(OSError, EOFError, asyncio.CancelledError):
            responses, upstream = await asyncio.open_connection(
                *self.apis[number].split(":")
            )
            copying = asyncio.create_task(copy(responses, writer))
            self.stack.callback(copying.cancel)
            while True:
                head, body = await read_request(reader)
                if head.startswith(b"POST") or self.delay > TIMEOUT:
                    await asyncio.sleep(self.delay)
                upstream.write(head + body)
        writer.close()

    def write_configs(self, timeout: int = TIMEOUT) -> None:
        files = [{"files": ["targets.json"]}]
        found = {"file_sd_configs": files, "timeout": f"{timeout}s"}
        tocsin = {"static_configs": [{"targets": [self.tocsin_api]}]}
        job = {"job_name": "a", "static_configs": [{"targets": [self.receivers]}]}
        prometheus = {
            "global": {
                "scrape_interval": "15s",
                "evaluation_interval": f"{EVALUATION}s",
            },
            "rule_files": ["rules.yml"],
            "scrape_configs": [job],
            "alerting": {"alertmanagers": [tocsin if self.program else found]},
        }
        self.write("prometheus.yml", prometheus)
        self.write("forward.yml", {"alerting": {"alertmanagers": [found]}})

    async def start_alertmanager(self, number: int) -> None:
        *wrapper, program = peer("prometheus-alertmanager")
        await self.launch(
            f"alertmanager{number}",
            self.apis[number],
            *wrapper,
            *(AS_FIRST if number == FIRST else []),
            program,
            *self.alertmanager_flags,
            "--config.file=alertmanager.yml",
            f"--storage.path=alertmanager{number}",
            # The name decides the position. The proxied replica waits longest.
            f"--cluster.peer-name=replica{2 - number}",
            f"--cluster.listen-address={self.peers[number]}",
            *(f"--cluster.peer={it}" for n, it in self.peers.items() if n != number),
        )

    async def start_tocsin(self) -> None:
        flags = [
            "--config.file=forward.yml",
            "--storage.path=data",
            f"--prometheus.url=http://{self.prometheus_api}",
        ]
        if self.socket is None:
            await self.launch("tocsin", self.tocsin_api, self.program, *flags)
            return

        command = ["sh", "-c", ACTIVATE, "sh", self.program, *flags]
        self.processes["tocsin"] = spawn(
            self.stack, self.directory, "tocsin", *command, stdin=self.socket.fileno()
        )
        await wait_for(f"http://{self.tocsin_api}/-/ready")

    async def set_up(self) -> None:
        rules = [
            timed_rule(it.group, self.began + it.start, self.began + it.end, key=key)
            for key, it in self.firings.items()
        ]
        rules.append({"alert": "Standing", "expr": "standing"})
        self.write("rules.yml", {"groups": [{"name": "benchmark", "rules": rules}]})
        self.write("targets.json", [{"targets": self.targets()}])
        self.write_configs()
        config = ALERTMANAGER.replace("URL", self.receivers)
        (self.directory / "alertmanager.yml").write_text(config)
        self.stack.callback((await listen_at(self.receivers, self.respond)).close)
        for number, address in self.relays.items():
            host, port = address.split(":")
            server = await asyncio.start_server(partial(self.relay, number), host, port)
            self.stack.callback(server.close)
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


async def outages(
    site: Site, begin: Callable[[], None], end: Callable[[], None]
) -> None:
    """Peers reconnect every 10s. The two outages end 5s apart in that cycle."""
    for start in (FAULT_AT, FAULT_AT + 125):
        await site.sleep_until(start)
        begin()
        try:
            await asyncio.sleep(90)
        finally:
            end()


async def unreachable(site: Site, selectors: list[str]) -> None:
    def change_rules(action: str) -> None:
        rules = "".join(f"rule {action} pref 5 {it} unreachable\n" for it in selectors)
        subprocess.run(["ip", "-batch", "-"], input=rules, text=True, check=True)

    await outages(site, lambda: change_rules("add"), lambda: change_rules("del"))


def to_port(address: str) -> str:
    return f"dport {address.split(':')[1]}"


async def one_is_cut_off_from_senders(site: Site) -> None:
    await unreachable(site, [to_port(site.apis[FIRST])])


async def one_is_cut_off_from_senders_and_peers(site: Site) -> None:
    inbound = [to_port(site.apis[FIRST]), to_port(site.peers[FIRST])]
    user = f"uidrange {FIRST_UID}-{FIRST_UID}"
    outbound = [f"{user} {to_port(it)}" for n, it in site.peers.items() if n != FIRST]
    await unreachable(site, inbound + outbound)


async def one_is_frozen(site: Site) -> None:
    send_signal = site.processes[f"alertmanager{FIRST}"].send_signal
    await outages(site, lambda: send_signal(SIGSTOP), lambda: send_signal(SIGCONT))


async def all_respond_after_the_timeout(site: Site) -> None:
    site.delay = TIMEOUT + 2
    await asyncio.sleep(300)
    site.delay = 0


async def all_restart(site: Site) -> None:
    await site.sleep_until(RESTART_AT)
    await asyncio.gather(*(stop(site.processes[f"alertmanager{n}"]) for n in range(3)))
    await asyncio.gather(*map(site.start_alertmanager, range(3)))


async def all_restart_with_start_delay(site: Site) -> None:
    """The delay covers tocsin's refill, or else Prometheus's next resend."""
    delay = "20s" if site.program else "90s"
    site.alertmanager_flags = [f"--dispatch.start-delay={delay}"]
    await all_restart(site)


async def all_are_killed(site: Site) -> None:
    for number in range(3):
        site.processes[f"alertmanager{number}"].kill()
    await asyncio.sleep(180)
    await asyncio.gather(*map(site.start_alertmanager, range(3)))


async def discovery_flaps(site: Site) -> None:
    for _ in range(8):
        site.write("targets.json", [])
        await asyncio.sleep(10)
        site.write("targets.json", [{"targets": site.targets()}])
        await asyncio.sleep(17)


async def entry_changes(site: Site) -> None:
    for number in range(24):
        site.write_configs(TIMEOUT + 1 + number)
        site.processes[site.notifier].send_signal(SIGHUP)
        await asyncio.sleep(9)


async def kills(site: Site, name: str, start: Callable[[], Awaitable[None]]) -> None:
    for _ in range(3):
        site.processes[name].kill()
        await asyncio.sleep(20)
        await start()
        await asyncio.sleep(50)


async def prometheus_is_killed(site: Site) -> None:
    await kills(site, "prometheus", site.start_prometheus)


async def tocsin_is_killed(site: Site) -> None:
    """The direct site has no such process, so it stays healthy."""
    if site.program:
        await kills(site, "tocsin", site.start_tocsin)


async def tocsin_is_killed_with_socket_activation(site: Site) -> None:
    await tocsin_is_killed(site)


FAULTS: list[Callable[[Site], Awaitable[None]]] = [
    healthy,
    one_is_slow,
    one_is_dead,
    one_never_responds,
    one_is_cut_off_from_senders,
    one_is_cut_off_from_senders_and_peers,
    one_is_frozen,
    all_respond_after_the_timeout,
    all_restart,
    all_restart_with_start_delay,
    all_are_killed,
    discovery_flaps,
    entry_changes,
    prometheus_is_killed,
    tocsin_is_killed,
    tocsin_is_killed_with_socket_activation,
]
CASES = {fault.__name__: fault for fault in FAULTS}
RESTARTS = (all_restart, all_restart_with_start_delay)


async def run(site: Site, case: str, has_fault: bool) -> dict[str, Firing]:
    if CASES[case] in RESTARTS:
        site.firings |= joining_firings()
    fault = CASES[case] if has_fault else healthy
    if fault is all_respond_after_the_timeout:
        site.relays = {number: free_address() for number in site.apis}
    if fault is tocsin_is_killed_with_socket_activation:
        host, port = site.tocsin_api.split(":")
        site.socket = site.stack.enter_context(socket.create_server((host, int(port))))

    await site.set_up()
    await site.sleep_until(FAULT_AT)
    await fault(site)
    await site.sleep_until(END)
    # After SIGTERM, Prometheus would drain its queue through a proxy that has stopped,
    # and a hundred Alertmanagers would leave their clusters one after another.
    for process in site.processes.values():
        process.kill()
    return site.firings


Played = tuple[Deployment, dict[str, Firing]]


def count_harms(played: Played, due: set[str]) -> dict[str, int]:
    """A page is repeated if an earlier one of its group had the same firing alerts."""
    site, firings = played
    false_resolves = open_incidents = repeated_pages = repeated_resolves = 0
    for group in {it.group for it in site.messages}:
        alerts = [it for it in firings.values() if f'"{it.group}"' in group]
        messages = [it for it in site.messages if it.group == group]
        pages = [frozenset(it.firing) for it in messages if it.firing]
        resolves = [it.at for it in messages if not it.firing]

        false_resolves += sum(is_firing(alerts, at) for at in resolves)
        open_incidents += bool(messages[-1].firing) and not is_firing(alerts, END)
        repeated_pages += len(pages) - len(set(pages))
        repeated_resolves += max(len(resolves) - 1, 0)

    return {
        "pages lost": len(due - site.first_pages("pager").keys()),
        "false resolves": false_resolves,
        "open incidents": open_incidents,
        "repeated pages": repeated_pages,
        "repeated resolves": repeated_resolves,
    }


def is_firing(alerts: list[Firing], at: float) -> bool:
    return any(it.start <= at < it.end for it in alerts)


def worst_delay(played: Played, due: set[str]) -> str:
    site, firings = played
    pages = site.first_pages("pager")
    delays = (pages[key] - firings[key].start for key in due & pages.keys())
    return minutes(max(delays, default=0))


def row(direct: Played, tocsin: Played, undisturbed: Deployment) -> dict[str, str]:
    due = direct[1].keys() & undisturbed.first_pages("pager").keys()
    theirs, ours = count_harms(direct, due), count_harms(tocsin, due)
    cells = {"pages due": str(len(due))}
    for column, count in ours.items():
        mark = "**" if count > theirs[column] else ""
        cells[column] = f"{theirs[column]} / {mark}{count}{mark}"

    cells["worst delay"] = f"{worst_delay(direct, due)} / {worst_delay(tocsin, due)}"
    is_worse = [ours[it] for it in HARMS] > [theirs[it] for it in HARMS]
    return cells | {"tocsin is worse": "yes" if is_worse else "no"}


async def play(
    directory: Path, began: int, program: str, case: str, has_fault: bool = True
) -> Played:
    with ExitStack() as stack:
        if case in notifier_events.CASES:
            events = notifier_events.EventSite(stack, directory, began, program)
            played: Played = events, await notifier_events.run(events, case, has_fault)
            await events.sleep_until(END)
        else:
            site = Site(stack, directory, began, program)
            played = site, await run(site, case, has_fault)
    return played


async def compare(
    directory: Path, began: int, case: str, undisturbed: Awaitable[Played]
) -> dict[str, str]:
    direct, tocsin, (reference, _) = await asyncio.gather(
        play(directory / "direct", began, "", case),
        play(directory / "tocsin", began, str(Path(sys.argv[1]).resolve()), case),
        undisturbed,
    )
    return {"direct / tocsin": case} | row(direct, tocsin, reference)


async def main() -> None:
    parts = {"prometheus": list(CASES), "events": list(notifier_events.CASES)}
    if len(sys.argv) < 4 or sys.argv[3] not in parts:
        sys.exit(__doc__)
    known = parts[sys.argv[3]]
    cases = sys.argv[4:] or known
    if not set(cases) <= set(known):
        sys.exit(f"The cases of this part are: {' '.join(known)}")

    root = Path(sys.argv[2]).resolve()
    # Leaves time for the startup. Each run meets the evaluations in the same phase.
    began = (int(time.time() + 60) // EVALUATION + 1) * EVALUATION

    @cache
    def undisturbed(case: str) -> Awaitable[Played]:
        directory = root / case / "undisturbed"
        return asyncio.create_task(play(directory, began, "", case, has_fault=False))

    # The restart has the alerts of every case with Prometheus, so they share its site.
    references = [all_restart.__name__ if it in CASES else it for it in cases]
    rows = await asyncio.gather(
        *(
            compare(root / case, began, case, undisturbed(reference))
            for case, reference in zip(cases, references, strict=True)
        )
    )
    for cells in (rows[0], ["---"] * len(rows[0]), *(it.values() for it in rows)):
        print("|", " | ".join(cells), "|")


if __name__ == "__main__":
    # The routing rules must not touch the host's network.
    if "TOCSIN_BENCHMARK_NAMESPACE" not in os.environ:
        shell = ["sh", "-ec", IN_NAMESPACE, "sh", sys.executable, *sys.argv]
        os.execvp("unshare", ["unshare", "--net", *shell])
    asyncio.run(main())
