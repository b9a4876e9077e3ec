#!/usr/bin/env python3
"""Count lost and needless pages: soak.py TOCSIN log|counters DIRECTORY [SETUP...].

Seeded alerts fire for 35m. A firing should page if a separate, undisturbed Prometheus
and Alertmanager page it. Only what the receivers get counts as delivered. The pager
and chat are both webhooks, so they share Alertmanager's counters.

`log` runs two clustered Alertmanagers, and `counters` one with clustering off. With
`none` for TOCSIN, there is no sidecar. The new DIRECTORY keeps each setup's logs,
notifications and report. Needs root and TOCSIN_PEERS.
Do not run it on an overloaded machine.

No setup has Alertmanager's feature `receiver-name-in-metrics`. The silent chat comes
closest to it, because only the pager then moves the counters.
"""

import asyncio
import json
import math
import random
import re
import statistics
import sys
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

from deployment import Deployment, Fault, Rule, minutes, next_start, timed_rule
from processes import Response, listen_at, spawn, stop

MINUTE = 60
END = 35 * MINUTE
# Every outcome is final by then, but its `PagesMissed` can wait for the previous one.
FINAL_AT = END + 4 * MINUTE
BATCH_INTERVAL = 18 * MINUTE
MISSED_LINE = r"(\w+) \([^)]*\)(?: and (\d+) more)? fired"
UPGRADE_AT = 9 * MINUTE
# An alert ends at the next evaluation, and a notification can be in flight then.
END_SLACK = 45
# A setup's name is also its seed. The pager's status while it is broken:
FAULTS = {"rejects": 403, "errors": 500, "hangs": None}
SOME_CHAT = {f"{kind}-{n}": status for kind, status in FAULTS.items() for n in (1, 2)}
# The same seeds, without the firings for chat.
SILENT_CHAT = {f"{setup}-silent": status for setup, status in SOME_CHAT.items()}
BUSY_CHAT = {f"{kind}-busy": status for kind, status in FAULTS.items()}
BROKEN = SILENT_CHAT | SOME_CHAT | BUSY_CHAT
# How many requests get a 429, 10m apart:
ONE_429 = {f"one-429-{number}": 1 for number in (1, 2, 3)}
THREE_429S = {"three-429s": 3}
# The seconds that Prometheus needs to start after an upgrade, if there is one:
CALM = {"calm": None, "upgrade": 20, "slow-upgrade": 210}
CRASH_LOOP = "crash-loop"
TOTALS = {
    "Broken pager, silent chat": list(SILENT_CHAT),
    "Broken pager, some chat": list(SOME_CHAT),
    "Broken pager, busy chat": list(BUSY_CHAT),
    "One 429": list(ONE_429),
    "Three 429s": list(THREE_429S),
    "Crash loop": [CRASH_LOOP],
    "Calm": list(CALM),
}


@dataclass
class Firing:
    name: str
    start: int
    end: int
    labels: dict[str, str]


@dataclass
class Result:
    counts: Counter[str] = field(default_factory=Counter)
    delays: list[float] = field(default_factory=list)
    # How much later each backup page came than the reference's page.
    lateness: list[float] = field(default_factory=list)

    def __str__(self) -> str:
        text = ", ".join(f"{count} {name}" for name, count in self.counts.items())
        if self.delays:
            text += f"; backup after {percentiles(self.delays)}"
        if self.lateness:
            text += f"; later than the reference by {percentiles(self.lateness)}"
        return text


def percentiles(seconds: list[float]) -> str:
    median = minutes(statistics.median(seconds))
    p90 = minutes(sorted(seconds)[math.ceil(0.9 * len(seconds)) - 1])
    return f"{median} (median), {p90} (p90), at most {minutes(max(seconds))}"


def seeded(setup: str) -> random.Random:
    return random.Random(setup.removesuffix("-silent"))


def firings(setup: str) -> dict[str, Firing]:
    """40 that page, 5 for chat and 5 inhibited ones, of 2m to 20m (log-uniform)."""
    rng, found = seeded(setup), {}
    for number in range(50):
        length = round(2 * MINUTE * 10 ** rng.random())
        start = rng.randrange(MINUTE, END - 4 * MINUTE - length)
        labels = {
            "key": f"{setup}/{number:02}",
            "namespace": f"{setup}/{rng.choice('abcdefgh')}",
            "severity": "warning" if number < 5 else "critical",
            "muted": "true" if 5 <= number < 10 else "false",
        }
        name = f"Alert{rng.randrange(12)}"
        if labels["severity"] == "critical" or setup not in SILENT_CHAT:
            found[labels["key"]] = Firing(name, start, start + length, labels)
    return found


def rules(setup: str, began: int) -> list[Rule]:
    return [
        timed_rule(it.name, began + it.start, began + it.end, **it.labels)
        for it in firings(setup).values()
    ]


def chatter(began: int) -> list[Rule]:
    """Each minute, a new group for chat."""
    return [
        timed_rule("Chatter", began + at, began + 2 * END, namespace=f"chatter/{at}")
        for at in range(0, END, MINUTE)
    ]


async def upgrade(site: Deployment, startup: int) -> None:
    """Roll the Alertmanagers and Prometheus's pod together, as a chart upgrade does."""

    async def not_ready(_path: str, _body: bytes) -> Response:
        return 503, "Connection: close\r\n", "Service Unavailable"

    if site.has_log:
        await site.replace_alertmanager(1)
    await asyncio.sleep(30)
    pod = ["prometheus", "tocsin"] if site.program else ["prometheus"]
    await asyncio.gather(*(stop(site.processes[name]) for name in pod))
    # Stands in for a Prometheus that replays its write-ahead log.
    replaying = await listen_at(site.prometheus_api, not_ready)
    ready_at = site.now() + startup
    await site.replace_alertmanager(0)
    if site.program:
        await site.start_tocsin()
    await site.sleep_until(ready_at)
    replaying.close()
    await site.start_prometheus()


async def crash_loop(site: Deployment, until: int) -> None:
    """Every Alertmanager is killed 5s after its startup, and is then down for 50s."""
    names = [f"alertmanager{number}" for number in site.apis]
    while site.now() < until:
        for name in names:
            site.processes[name].kill()
        await asyncio.sleep(50)
        for name in names:
            command = site.commands[name]
            site.processes[name] = spawn(site.stack, site.directory, name, *command)
        await asyncio.sleep(5)


async def run(site: Deployment, setup: str) -> None:
    site.pager_type = "webhook"
    start = seeded(setup).randrange(4 * MINUTE, 8 * MINUTE)
    if setup in BROKEN:
        site.fault = Fault(BROKEN[setup], start, start + 18 * MINUTE)
        site.has_inconsistent_reads = True
    count = (ONE_429 | THREE_429S).get(setup, 0)
    site.rate_limits = [start + (5 + 10 * number) * MINUTE for number in range(count)]
    chat = chatter(site.began) if setup in BUSY_CHAT else []
    await site.start(rules(setup, site.began) + chat)
    if startup := CALM.get(setup):
        await site.sleep_until(UPGRADE_AT)
        await upgrade(site, startup)
    if setup == CRASH_LOOP:
        await site.sleep_until(start)
        await crash_loop(site, start + 18 * MINUTE)

    await site.sleep_until(FINAL_AT if site.program else END)
    batches = [it.at for it in site.messages if "PagesMissed" in it.firing]
    if batches:
        await site.sleep_until(batches[-1] + BATCH_INTERVAL)


def named(site: Deployment) -> Counter[str]:
    """How many firings of each name the backup was told of. The rest are under ""."""
    counts = Counter[str]()
    for batch in site.pages_missed:
        counts[""] += int(re.findall(r"\d+", batch["summary"])[0])
        for name, more in re.findall(MISSED_LINE, batch["description"]):
            counts[name] += 1 + int(more or 0)
            counts[""] -= 1 + int(more or 0)
    return counts


def told(site: Deployment, fired: dict[str, Firing], lost: set[str]) -> set[str]:
    """The lost ones that a `PagesMissed` lists, or counts after another of the name."""
    text = "\n".join(it["description"] for it in site.pages_missed)
    listed = {key for key in fired if f"key={key}," in text}
    counted = named(site) - Counter(fired[key].name for key in listed)
    found = listed & lost
    for key in sorted(lost - found):
        if counted[fired[key].name] > 0:
            counted[fired[key].name] -= 1
            found.add(key)
    return found


def reopened_incidents(site: Deployment) -> int:
    """Pages that open a resolved incident for an alert that it has already listed."""
    count, listed, closed = 0, set[str](), dict[str, bool]()
    for it in site.messages:
        if it.receiver == "pager":
            count += closed.get(it.group, False) and not listed.isdisjoint(it.firing)
            closed[it.group] = not it.firing
            listed.update(it.firing)
    return count


async def reported(site: Deployment) -> dict[str, str]:
    """Who got each firing that `tocsin report` names."""
    text = await site.tocsin("report", "--since=2h", "--json") if site.program else "{}"
    (site.directory / "report.json").write_text(text)
    rows = json.loads(text).get("shouldHavePaged") or []
    return {
        it["labels"].get("key", ""): row["got"]
        for row in rows
        for it in row["examples"]
    }


async def outcomes(site: Deployment, setup: str, lost: set[str]) -> dict[str, set[str]]:
    """The firings by outcome, and those whose outcome the receivers contradict."""
    pager, backup = site.first_pages("pager"), site.first_pages("backup")
    found: dict[str, set[str]] = {}
    for key in firings(setup) if site.program else ():
        answer = json.loads(await site.tocsin("explain", "--json", f'key="{key}"'))
        outcome = answer["verdict"].get("pageOutcome", "without an outcome")
        was_sent = key in pager or key in backup
        is_wrong = {
            "paged": key not in pager,
            "probably_paged": key not in pager,
            "backup_paged": key not in backup,
            "missed": was_sent,
            "no_page_due": was_sent or key in lost,
        }
        found.setdefault(outcome, set()).add(key)
        if is_wrong.get(outcome):
            found.setdefault(f"wrongly {outcome}", set()).add(key)
    return found


async def observe(site: Deployment, setup: str, reference: Deployment) -> Result:
    fired = firings(setup)
    pager, backup = site.first_pages("pager"), site.first_pages("backup")
    backup.pop("TocsinTestNotification", None)
    backup.pop("PagesMissed", None)

    def in_time(pages: dict[str, float]) -> set[str]:
        keys = pages.keys() & fired.keys()
        return {key for key in keys if pages[key] <= fired[key].end + END_SLACK}

    def is_needless(key: str) -> bool:
        labels = fired[key].labels if key in fired else {}
        pages = labels.get("severity") == "critical" and labels["muted"] == "false"
        return not pages or pager.get(key, END) < backup[key]

    undisturbed = reference.first_pages("pager")
    expected = in_time(undisturbed)
    missed = expected - in_time(pager)
    lost = missed - in_time(backup)
    needless = set(filter(is_needless, backup))
    first = backup.keys() - needless
    got, lost_and_told = await reported(site), told(site, fired, lost)
    keys = {
        "should page": expected,
        "lost by Alertmanager": missed,
        "lost": lost,
        "paged and skipped by the reference": in_time(pager) - expected,
        "lost and untold": lost - lost_and_told,
        "lost and not reported": lost - got.keys(),
        "lost and reported as such": {it for it in lost if got.get(it) == "no_one"},
        "backup pages": set(backup),
        "needless": needless,
        "delivered later by the pager": first & pager.keys(),
        "backup pages skipped by the reference": first - pager.keys() - expected,
    } | await outcomes(site, setup, lost)
    site.write("observed.json", {name: sorted(it) for name, it in keys.items()})
    counts = Counter({name: len(it) for name, it in keys.items()})
    site.write("pages-missed.json", site.pages_missed)
    counts["PagesMissed notifications"] = len(site.pages_missed)
    counts["named but not lost"] = named(site).total() - len(lost_and_told)
    counts["reopened incidents"] = reopened_incidents(site)
    counts["inconsistent reads"] = sum(it.inconsistent_reads for it in site.proxies)

    delays = [backup[key] - site.fired_at[key] for key in first]
    lateness = {key: backup[key] - undisturbed[key] for key in sorted(first & expected)}
    site.write("lateness.json", lateness)
    return Result(counts, delays, list(lateness.values()))


async def main() -> None:
    known = [setup for group in TOTALS.values() for setup in group]
    setups = sys.argv[4:] or known
    is_valid = len(sys.argv) >= 4 and sys.argv[2] in ("log", "counters")
    if not is_valid or not set(setups) <= set(known):
        sys.exit(f"{__doc__}\nSetups: {' '.join(known)}")
    program = "" if sys.argv[1] == "none" else str(Path(sys.argv[1]).resolve())
    has_log, root, began = sys.argv[2] == "log", Path(sys.argv[3]), next_start()
    with ExitStack() as stack:
        reference = Deployment(stack, root / "reference", began, "", has_log=False)
        sites = {
            it: Deployment(stack, root / it, began, program, has_log) for it in setups
        }
        await asyncio.gather(
            reference.start([rule for it in setups for rule in rules(it, began)]),
            *(run(site, setup) for setup, site in sites.items()),
        )
        for title, group in TOTALS.items():
            total = Result()
            for setup in (it for it in group if it in sites):
                result = await observe(sites[setup], setup, reference)
                print(f"  {setup}: {result}")
                total.counts.update(result.counts)
                total.delays += result.delays
                total.lateness += result.lateness
            if total.counts:
                print(f"{title}: {total}", flush=True)


if __name__ == "__main__":
    asyncio.run(main())
