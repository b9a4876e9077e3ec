#!/usr/bin/env python3
"""Adds a recipe's lines to a tocsin.yml as a reader would: add_settings.py FILE <LINES

It uncomments each line that the file has as a comment, and puts any other below `flags:`.
"""

import sys
from pathlib import Path

path = Path(sys.argv[1])
lines = path.read_text().splitlines()
for line in sys.stdin.read().splitlines():
    text = line.lstrip()
    if not text or text.startswith("#") or line in lines:
        continue
    comment = line.replace(text, f"# {text}")
    if comment in lines:
        lines[lines.index(comment)] = line
    else:
        lines.insert(lines.index("flags:") + 1, line)
path.write_text("\n".join(lines) + "\n")
