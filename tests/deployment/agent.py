"""Runs in the guest. Executes the host's scripts, and mocks every outside service at 10.99.0.1.

The mock logs each request since the boot to /run/requests, as `PATH STATUS:ALERTNAME...`. An expected alert also has `:NAME`.
It rejects requests for /pager while /var/tmp/revoked exists.
"""

import json
import os
import socket
import subprocess
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer

REQUESTS = Path("/run/requests")
NETWORK = """
ip link add lan up type dummy
ip address add 10.99.0.1/24 dev lan
dnsmasq --no-resolv --local=/#/ --host-record=alertmanager-0,10.99.0.1 \
  --host-record=alertmanager-operated.monitoring.svc.cluster.local,10.99.0.1
"""


def describe(status: str, labels: dict[str, str]) -> str:
    return ":".join([status, *(labels[name] for name in ("alertname", "expected") if name in labels)])


class Mock(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        alerts = [describe(alert["status"], alert["labels"]) for alert in body.get("alerts", [])]
        with REQUESTS.open("a") as log:
            print(self.path, *alerts, file=log)

        status = 200
        if self.path == "/pager":
            status = 400 if Path("/var/tmp/revoked").exists() else 202
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_GET = do_POST

    def log_message(self, *_: object) -> None:
        pass


def execute(script: str) -> tuple[int, str]:
    """Runs a script as an ordinary user who may use sudo and Docker."""
    command = ["setpriv", "--reuid=user", "--regid=user", "--init-groups", "bash", "-Eeuo", "pipefail", "-c", script]
    environment = {"PATH": "/usr/bin:/usr/sbin:/share/bin", "HOME": "/home/user", "LANG": "C.UTF-8"}
    with tempfile.TemporaryFile(dir="/run") as output:
        status = subprocess.call(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, cwd="/home/user", env=environment)
        output.seek(0)
        return status, output.read().decode(errors="replace")


def main() -> None:
    # The guest has no udev to name the ports.
    for port in Path("/sys/class/virtio-ports").iterdir():
        Path("/dev", (port / "name").read_text().strip()).symlink_to(port.name)
    subprocess.run(["sh", "-ec", NETWORK], check=True)
    REQUESTS.touch()
    threading.Thread(target=ThreadingTCPServer(("10.99.0.1", 80), Mock).serve_forever, daemon=True).start()
    socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])

    commands = os.open("/dev/commands", os.O_RDWR)
    with open(commands, closefd=False) as reader, open(commands, "w") as writer:
        while True:
            if line := reader.readline():
                print(json.dumps(execute(json.loads(line))), file=writer, flush=True)
            else:
                time.sleep(1)  # The host has not connected yet.


main()
