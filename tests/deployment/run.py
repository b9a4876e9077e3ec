#!/usr/bin/env python3
"""Runs scenarios, each in a new guest: run.py DIRECTORY SCENARIO...

unpack_qemu.sh, build_guest.sh and share.sh prepare the directory.

A scenario is a file in scenarios/. Its functions named `step_*` run in the guest, in
order, until one fails. The guest reboots before a `step_after_a_reboot_*`, and loses power before a `step_after_a_power_cut_*`.
"""

import re
import sys
import time
from pathlib import Path

import guide
from guest import Guest, ScriptError

HERE = Path(__file__).resolve().parent
# Of two sections with the same name, the later one counts.
GUIDES = ["../CHANGELOG.md", "scripts.md", "notifier/README.md", "install.md", "kubernetes.md", "setup.md"]


def script_of(scenario: str) -> str:
    recipes = "".join(guide.functions((HERE / "../../docs" / page).read_text()) for page in GUIDES)
    setup = (HERE / "cluster/setup.sh").read_text() if scenario.startswith("kubernetes") else ""
    return (HERE / "common.sh").read_text() + recipes + setup + (HERE / f"scenarios/{scenario}.sh").read_text()


def run_step(guest: Guest, script: str, step: str) -> bool:
    began = time.monotonic()
    title = step.replace("_", " ")
    try:
        if step.startswith("after_a_reboot_"):
            guest.reboot()
        elif step.startswith("after_a_power_cut_"):
            guest.power_off()
            guest.power_on()
        guest.run(f"{script}\nstep_{step}")
    except (ScriptError, TimeoutError) as error:
        print(f"FAIL {time.monotonic() - began:4.0f}s  {title}\n{error}", flush=True)
        return False
    print(f"ok   {time.monotonic() - began:4.0f}s  {title}", flush=True)
    return True


def run_scenario(directory: Path, scenario: str) -> bool:
    print(f"--- {scenario}", flush=True)
    script = script_of(scenario)
    steps = re.findall(r"^step_(\w+)\(\)", script, re.MULTILINE)
    (directory / "share/accepted").write_text("")
    guest = Guest(directory)
    try:
        return all(run_step(guest, script, step) for step in steps)
    finally:
        guest.power_off()


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    results = [run_scenario(Path(sys.argv[1]), scenario) for scenario in sys.argv[2:]]
    sys.exit(0 if all(results) else 1)
