#!/usr/bin/env python3
"""Measure `tocsin audit` with 200 routes, and 1,000 and 10,000 rules: audit.py TOCSIN.

There are also 5,000 recording rules, of which one in a hundred fails.
Half of the alerting rules have no team, so each of those can reach most of the receivers.
Also measures the memory of `tocsin check --rules` with 3,000 rules and 500 routes.
Needs GNU time. Exits 1 if a target is missed.
"""

import json
import resource
import subprocess
import sys
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

OUTPUTS: list[list[str]] = [[], ["--rules"], ["--json"]]
RECORDING_RULES = 5_000
RUNS = 5
MAX_SECONDS = 1
MAX_GROWTH = 12
MAX_MEGABYTES = 200
MAX_CHECK_MEGABYTES = 100
RESPONSES: dict[str, bytes] = {}


class Handler(BaseHTTPRequestHandler):
    """Plays both Prometheus and Alertmanager."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        path = self.path if self.path in RESPONSES else self.path.split("?")[0]
        self.wfile.write(RESPONSES.get(path, b""))

    def log_request(self, *_: object, **__: object) -> None:
        pass


def alertmanager_config(teams: int) -> str:
    """Each team has a route to its chat, with a child route to its pager."""
    routes = []
    receivers: list[object] = [{"name": "rest", "email_configs": [{}]}]
    for n in range(teams):
        page = {"matchers": ['severity=~"critical|page"'], "receiver": f"pager-{n}"}
        team = f'team="team-{n}"' if n % 4 else f'team=~"team-{n}(-.+)?"'
        routes.append({"matchers": [team], "receiver": f"chat-{n}", "routes": [page]})
        receivers.append({"name": f"chat-{n}", "slack_configs": [{}]})
        receivers.append({"name": f"pager-{n}", "pagerduty_configs": [{}]})
    root = {"receiver": "rest", "routes": routes}
    return json.dumps({"route": root, "receivers": receivers})


def rule(n: int, teams: int) -> object:
    labels = {"severity": ["critical", "warning", "{{ $labels.level }}"][n % 3]}
    if n % 2:
        labels["team"] = f"team-{n // 2 % teams}"
    return {
        "type": "alerting",
        "name": f"ErrorBudgetBurn{n}",
        "query": f'rate(errors_total{{service="s{n}"}}[5m]) > 0.01',
        "labels": labels,
        "annotations": {"description": "The service burns its error budget. " * 8},
        "health": "ok",
    }


def recording_rule(n: int) -> object:
    return {
        "type": "recording",
        "name": f"service:errors{n}:rate5m",
        "query": f'sum by (service) (rate(errors_total{{service="s{n}"}}[5m]))',
        "labels": {"window": "5m"},
        "health": "ok" if n % 100 else "err",
        "lastError": "" if n % 100 else "found duplicate series for the match group",
    }


def serve(url: str, rules: int, teams: int) -> None:
    groups = [{"rules": [rule(n, teams) for n in range(rules)]}]
    recordings = [{"rules": [recording_rule(n) for n in range(RECORDING_RULES)]}]
    targets = [{"url": f"{url}/api/v2/alerts"}]
    config = {"original": alertmanager_config(teams)}
    for path, body in {
        "/api/v1/status/config": {"data": {"yaml": "global: {}"}},
        "/api/v1/rules": {"data": {"groups": groups}},
        "/api/v1/rules?type=record": {"data": {"groups": recordings}},
        "/api/v1/alerts": {"data": {"alerts": []}},
        "/api/v1/alertmanagers": {"data": {"activeAlertmanagers": targets}},
        "/api/v2/status": {"config": config, "uptime": "2026-01-01T00:00:00Z"},
        "/api/v2/silences": [],
    }.items():
        RESPONSES[path] = json.dumps(body).encode()


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(command: list[str], code: int = 0) -> tuple[float, float]:
    """Return the CPU time in seconds, and the peak memory in MB."""
    before = children_seconds()
    # A direct child's peak would include this process's memory.
    result = subprocess.run(
        ["time", "--quiet", "--format=%M", *command],
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        check=False,
    )
    if result.returncode != code:
        sys.exit(result.stderr.decode())
    return children_seconds() - before, int(result.stderr) * 1024 / 1e6


def check_megabytes(program: str, url: str, directory: Path) -> float:
    """Start a sidecar, and return the peak memory of the command that lists its rules."""
    serve(url, 3_000, 250)
    fallback = directory / "fallback.yml"
    fallback.write_text("route: {receiver: a}\nreceivers: [{name: a}]")
    socket = f"unix:{directory}/tocsin.sock"
    flags = [
        f"--prometheus.url={url}",
        f"--config.file={fallback}",
        "--delivery.pagers=pagerduty",
        f"--storage.path={directory}/data",
        f"--web.listen-address={socket}",
    ]
    check = [program, "check", f"--tocsin.url={socket}", "--timeout=2m"]
    with subprocess.Popen([program, *flags], stderr=subprocess.DEVNULL) as sidecar:
        try:
            for _ in range(60):
                result = subprocess.run(check, capture_output=True, check=False)
                if b"watching pager" in result.stdout:
                    return measure([*check, "--rules", "--json"], code=1)[1]
                time.sleep(1)
            sys.exit("the sidecar has not read the routes")
        finally:
            sidecar.kill()


def main(program: str) -> int:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    url = f"http://127.0.0.1:{server.server_port}"
    command = [program, "audit", f"--prometheus.url={url}", f"--alertmanager.url={url}"]
    passes = True
    for flags in OUTPUTS:
        times = []
        for rules in 1_000, 10_000:
            serve(url, rules, 100)
            runs = sorted(measure(command + flags) for _ in range(RUNS))
            seconds, megabytes = runs[RUNS // 2]
            print(f"{rules:6} rules {seconds:6.2f}s {megabytes:4.0f} MB", *flags)
            times.append(seconds)
            passes &= megabytes < MAX_MEGABYTES
        passes &= times[0] < MAX_SECONDS and times[1] <= times[0] * MAX_GROWTH
    with tempfile.TemporaryDirectory() as directory:
        megabytes = check_megabytes(program, url, Path(directory))
    print(f"check --rules --json: {megabytes:.0f} MB")
    return 0 if passes and megabytes < MAX_CHECK_MEGABYTES else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]) if len(sys.argv) == 2 else __doc__)
