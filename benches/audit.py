#!/usr/bin/env python3
"""Measure `tocsin audit` with 200 routes, and 1,000 and 10,000 rules: audit.py TOCSIN.

Half of the rules have no team, so each of those can reach most of the receivers.
Needs GNU time. Exits 1 if a target is missed.
"""

import json
import resource
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

TEAMS = 100
OUTPUTS: list[list[str]] = [[], ["--rules"], ["--json"]]
RUNS = 5
MAX_SECONDS = 1
MAX_GROWTH = 12
MAX_MEGABYTES = 200
RESPONSES: dict[str, bytes] = {}


class Handler(BaseHTTPRequestHandler):
    """Plays both Prometheus and Alertmanager."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(RESPONSES.get(self.path.split("?")[0], b""))

    def log_request(self, *_: object, **__: object) -> None:
        pass


def alertmanager_config() -> str:
    """Each team has a route to its chat, with a child route to its pager."""
    routes = []
    receivers: list[object] = [{"name": "rest", "email_configs": [{}]}]
    for n in range(TEAMS):
        page = {"matchers": ['severity=~"critical|page"'], "receiver": f"pager-{n}"}
        team = f'team="team-{n}"' if n % 4 else f'team=~"team-{n}(-.+)?"'
        routes.append({"matchers": [team], "receiver": f"chat-{n}", "routes": [page]})
        receivers.append({"name": f"chat-{n}", "slack_configs": [{}]})
        receivers.append({"name": f"pager-{n}", "pagerduty_configs": [{}]})
    root = {"receiver": "rest", "routes": routes}
    return json.dumps({"route": root, "receivers": receivers})


def rule(n: int) -> object:
    labels = {"severity": ["critical", "warning", "{{ $labels.level }}"][n % 3]}
    if n % 2:
        labels["team"] = f"team-{n // 2 % TEAMS}"
    return {
        "type": "alerting",
        "name": f"ErrorBudgetBurn{n}",
        "query": f'rate(errors_total{{service="s{n}"}}[5m]) > 0.01',
        "labels": labels,
        "annotations": {"description": "The service burns its error budget. " * 8},
        "health": "ok",
    }


def serve(rules: int) -> None:
    groups = [{"rules": [rule(n) for n in range(rules)]}]
    for path, body in {
        "/api/v1/status/config": {"data": {"yaml": "global: {}"}},
        "/api/v1/rules": {"data": {"groups": groups}},
        "/api/v1/alerts": {"data": {"alerts": []}},
        "/api/v2/status": {"config": {"original": alertmanager_config()}},
        "/api/v2/silences": [],
    }.items():
        RESPONSES[path] = json.dumps(body).encode()


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(command: list[str]) -> tuple[float, float]:
    """Return the CPU time in seconds, and the peak memory in MB."""
    before = children_seconds()
    # A direct child's peak would include this process's memory.
    result = subprocess.run(
        ["time", "--format=%M", *command],
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        check=True,
    )
    return children_seconds() - before, int(result.stderr) * 1024 / 1e6


def main(program: str) -> int:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    url = f"http://127.0.0.1:{server.server_port}"
    command = [program, "audit", f"--prometheus.url={url}", f"--alertmanager.url={url}"]
    passes = True
    for flags in OUTPUTS:
        times = []
        for rules in 1_000, 10_000:
            serve(rules)
            runs = sorted(measure(command + flags) for _ in range(RUNS))
            seconds, megabytes = runs[RUNS // 2]
            print(f"{rules:6} rules {seconds:6.2f}s {megabytes:4.0f} MB", *flags)
            times.append(seconds)
            passes &= megabytes < MAX_MEGABYTES
        passes &= times[0] < MAX_SECONDS and times[1] <= times[0] * MAX_GROWTH
    return 0 if passes else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]) if len(sys.argv) == 2 else __doc__)
