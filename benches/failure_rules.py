#!/usr/bin/env python3
"""Compare tocsin with failure-counter rules: failure_rules.py TOCSIN log|counters.

One alert meets a broken pager. tocsin pages its backup, and the same Alertmanager
routes the rules' alerts to a second receiver. Takes 16m. Needs root and TOCSIN_PEERS.
`log` runs two clustered Alertmanagers, and `counters` one with clustering off.
"""

import asyncio
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from deployment import Deployment, Fault, Rule, minutes, next_start, timed_rule

FIRES_AT = 90
END = FIRES_AT + 13 * 60
# The pager's fault, and when the alert ends.
CASES = {
    "403": (Fault(403), END),
    "403, alert of 2m": (Fault(403), FIRES_AT + 120),
    "500": (Fault(500), END),
    "hangs": (Fault(None), END),
    "500 for under 1m": (Fault(500, end=FIRES_AT + 90), END),
}
# Each rule's `for`.
WAITS = {"RuleAtOnce": "0s", "RuleFor5m": "5m"}
FAILURES = "sum(increase(alertmanager_notifications_failed_total[15m])) > 0"


async def measure(site: Deployment, case: str) -> str:
    site.fault, ends_at = CASES[case]
    start, end = site.began + FIRES_AT, site.began + ends_at
    # Each alert has a group of its own, so that none waits for `group_interval`.
    rules: list[Rule] = [
        {"alert": name, "expr": FAILURES, "for": wait, "labels": {"namespace": name}}
        for name, wait in WAITS.items()
    ]
    rules.append(timed_rule("Down", start, end, severity="critical"))
    # Tells chat of the evaluation in which both alerts fired.
    rules.append(timed_rule("Marker", start, end, namespace="marker"))
    await site.start(rules)
    await site.sleep_until(END)
    times = {name: site.first_pages(name).get("Down") for name in ("pager", "backup")}
    times |= {name: site.first_pages("chat").get(name) for name in WAITS}
    results = (
        f"{name} {'never' if at is None else minutes(at - site.fired_at['Marker'])}"
        for name, at in times.items()
    )
    return f"{case}: {', '.join(results)}"


async def main() -> None:
    if len(sys.argv) != 3 or sys.argv[2] not in ("log", "counters"):
        sys.exit(__doc__)
    program, began = str(Path(sys.argv[1]).resolve()), next_start()
    with ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        has_log = sys.argv[2] == "log"
        runs = [
            measure(Deployment(stack, root / case, began, program, has_log), case)
            for case in CASES
        ]
        print(*await asyncio.gather(*runs), sep="\n")


if __name__ == "__main__":
    asyncio.run(main())
