#!/usr/bin/env python3
"""A rule engine that pushes to tocsin's Unix socket: rule_engine.py SOCKET DIRECTORY...

It fires DiskAlmostFull for each DIRECTORY whose file system has under 10% free.
If tocsin requires a login, set TOCSIN_USER and TOCSIN_PASSWORD_FILE.
docs/setup.md runs it as a service, and docs/notifier/README.md explains what it sends.
"""

import json
import os
import shutil
import socket
import sys
import time
from base64 import b64encode
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from urllib.parse import quote

INTERVAL_SECONDS = 5
VALIDITY = timedelta(minutes=4)
RESOLVED_RETENTION = timedelta(minutes=15)
HOST = socket.gethostname()

Labels = tuple[tuple[str, str], ...]


@dataclass
class Alert:
    starts_at: datetime
    ends_at: datetime


def evaluate(directories: list[str]) -> list[Labels]:
    """Return the labels of each firing alert. Put your own rules here."""
    firing = [{"alertname": "Watchdog", "severity": "none"}]
    for path in directories:
        usage = shutil.disk_usage(path)
        if usage.free < usage.total / 10:
            firing.append(
                {"alertname": "DiskAlmostFull", "severity": "critical", "path": path}
            )
    return [(("instance", HOST), *labels.items()) for labels in firing]


def update(alerts: dict[Labels, Alert], firing: list[Labels], now: datetime) -> None:
    for labels in firing:
        if labels not in alerts or alerts[labels].ends_at <= now:
            alerts[labels] = Alert(starts_at=now, ends_at=now)
        alerts[labels].ends_at = now + VALIDITY

    for labels in alerts.keys() - firing:
        alerts[labels].ends_at = min(alerts[labels].ends_at, now)
        if now - alerts[labels].ends_at > RESOLVED_RETENTION:
            del alerts[labels]


def encode(labels: dict[str, str], alert: Alert) -> dict[str, object]:
    return {
        "labels": labels,
        "startsAt": alert.starts_at.isoformat(),
        "endsAt": alert.ends_at.isoformat(),
        # tocsin recognizes a rule engine by a link of this form. Nothing need serve it.
        "generatorURL": f"http://{HOST}/graph?g0.expr={quote(labels['alertname'])}",
    }


def login() -> dict[str, str]:
    """Return its header. The file is read for each push, so the password can change."""
    if not (file := os.environ.get("TOCSIN_PASSWORD_FILE")):
        return {}
    user = os.environ.get("TOCSIN_USER", "tocsin").encode()
    encoded = b64encode(user + b":" + Path(file).read_bytes().strip())
    return {"Authorization": f"Basic {encoded.decode()}"}


def push(path: str, alerts: dict[Labels, Alert]) -> None:
    body = json.dumps([encode(dict(labels), it) for labels, it in alerts.items()])
    connection = HTTPConnection("localhost")
    with socket.socket(socket.AF_UNIX) as connection.sock:
        connection.sock.settimeout(10)
        connection.sock.connect(path)
        headers = {"Content-Type": "application/json", **login()}
        connection.request("POST", "/api/v2/alerts", body, headers)
        response = connection.getresponse()
        if response.status != 200:
            raise HTTPException(f"{response.status} {response.read().decode()}")


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    path, *directories = sys.argv[1:]

    alerts: dict[Labels, Alert] = {}
    while True:
        update(alerts, evaluate(directories), datetime.now(UTC))
        try:
            push(path, alerts)
        except (OSError, HTTPException) as error:
            # The next push has every alert again.
            print(f"Cannot push to {path}: {error}", file=sys.stderr)
        time.sleep(INTERVAL_SECONDS)


if __name__ == "__main__":
    main()
