#!/usr/bin/env python3
"""Runs the cases in cases/ through Go and writes them to tests/fixtures/template with the results. Usage: record.py ORACLE"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

from cases import (
    SAMPLES,
    functions,
    markup,
    notifications,
    printf,
    regexes,
    syntax,
    times,
)

HERE = Path(__file__).resolve().parent
FIXTURES = HERE.parent / "fixtures" / "template"
# Go describes an escaping error in terms of its own internals, so only the location is compared.
ESCAPING_ERROR = re.compile(r"html/template:(:\d+:\d+:)? ")


def expectation(result):
    if "error" not in result:
        return {"out": result["out"]}
    if location := ESCAPING_ERROR.match(result["error"]):
        return {"error_prefix": location.group()}
    return {"error": result["error"]}


def record(oracle, cases):
    requests = "\n".join(json.dumps(case | {"data": SAMPLES[case.get("data", 0)]}) for case in cases)
    process = subprocess.run([oracle], input=requests.encode(), capture_output=True, check=True,
                             env=os.environ | {"TZ": "Europe/Berlin"})
    results = map(json.loads, process.stdout.splitlines())
    return [case | expectation(result) for case, result in zip(cases, results, strict=True)]


def compact(value):
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def main():
    lines = (HERE / "differences.jsonl").read_bytes().splitlines()
    differences = {json.loads(line) for line in lines}
    (FIXTURES / "samples.json").write_text("[\n" + ",\n".join(map(compact, SAMPLES)) + "\n]\n", encoding="utf-8")
    for module in (functions, markup, notifications, printf, regexes, syntax, times):
        unique = {compact(case): case for case in module.cases() if case["text"] not in differences}
        cases = record(sys.argv[1], list(unique.values()))
        name = module.__name__.removeprefix("cases.")
        (FIXTURES / f"{name}.jsonl").write_text("".join(compact(case) + "\n" for case in cases), encoding="utf-8")
        print(f"{name}: {len(cases)} cases, {sum('out' not in case for case in cases)} errors")


if __name__ == "__main__":
    main()
