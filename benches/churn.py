#!/usr/bin/env python3
"""Print a sidecar's memory and CPU time under steady churn: churn.py TOCSIN MINUTES.

1,000 alerts fire in 50 groups. Each lasts 10m, and is replaced by one with a label that
no alert has had before. Two clustered Alertmanagers page for all of them. Needs root
and TOCSIN_PEERS.
"""

import asyncio
import sys
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from deployment import Deployment, Rule, next_start
from processes import anonymous_mib, cpu_seconds

ALERTS = 1000
LIFETIME = 600


def rule(number: int) -> Rule:
    generation = f"floor(vector(time() / {LIFETIME} + {number / ALERTS}))"
    return {
        "alert": f"Alert{number % 20}",
        "expr": f'count_values("pod", {generation} * {ALERTS} + {number})',
        "labels": {"severity": "critical", "namespace": f"team-{number % 50}"},
    }


async def main() -> None:
    if len(sys.argv) != 3 or not sys.argv[2].isdigit():
        sys.exit(__doc__)
    program, end = str(Path(sys.argv[1]).resolve()), int(sys.argv[2]) * 60
    with TemporaryDirectory() as root, ExitStack() as stack:
        site = Deployment(stack, Path(root, "run"), next_start(), program, has_log=True)
        await site.start([rule(number) for number in range(ALERTS)])
        tocsin = site.processes["tocsin"]
        for at in range(LIFETIME, end + 1, LIFETIME):
            await site.sleep_until(at)
            pages = sum(it.receiver == "pager" for it in site.messages)
            print(
                f"{at // 60}m: {anonymous_mib(tocsin):.1f} MiB of anonymous RSS, "
                f"{cpu_seconds(tocsin):.1f}s of CPU time, {pages} pages",
                flush=True,
            )


if __name__ == "__main__":
    asyncio.run(main())
