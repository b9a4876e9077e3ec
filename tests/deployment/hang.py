"""Runs in the guest. Suspends the runtime's threads of a tocsin until the process is killed: hang.py PID

The other threads keep running, as they would if the engine were stuck in a loop.
"""

import contextlib
import ctypes
import os
import sys
from pathlib import Path

PTRACE_SEIZE = 0x4206
PTRACE_INTERRUPT = 0x4207

for thread in Path("/proc", sys.argv[1], "task").iterdir():
    if thread.name != sys.argv[1] and (thread / "comm").read_text() == "tocsin\n":
        for request in (PTRACE_SEIZE, PTRACE_INTERRUPT):
            ctypes.CDLL(None).ptrace(request, int(thread.name), None, None)

os.wait()  # Fails if no thread was suspended.
with contextlib.suppress(ChildProcessError):
    while True:
        os.wait()
