#!/usr/bin/env python3
"""Send storms to receivers of limited capacity: storms.py PROGRAM [SCENARIO...].

PROGRAM is tocsin or an Alertmanager. The scenarios run at the same time, each with a
process and a receiver of its own. Needs ntfy, nginx and openssl.
"""

import asyncio
import json
import resource
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections import Counter
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from datetime import datetime, timezone
from pathlib import Path

OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))
GROUP_WAIT = 1
NGINX = """daemon off; pid nginx.pid; error_log /dev/null; worker_rlimit_nofile 16384;
events {{ worker_connections 16384; }}
http {{ access_log off; client_body_temp_path .; proxy_temp_path .; server {{
  listen {listen} ssl http2 backlog=4096; ssl_certificate cert; ssl_certificate_key key;
  location / {{ proxy_pass http://{upstream}; proxy_read_timeout 1h; }} }} }}"""


@dataclass
class Scenario:
    """Times are seconds since the storm began. Each alert is a group."""

    service: str
    groups: int
    end: int
    pages: tuple[int, ...] = (30,)
    page_receiver: str = "storm"
    seconds: float = 0
    has_proxy: bool = False
    timeout: str = ""
    storm_lasts: int = 3600
    silenced_at: int = 0
    open_files: int = 16384


EIGHT = tuple(range(30, 190, 20))
SCENARIOS = {
    "1": Scenario("ntfy", 300, 900, EIGHT, "other"),
    "2": Scenario("ntfy", 300, 290),
    "3": Scenario("ntfy", 300, 290, (), silenced_at=60),
    "4": Scenario("hangs", 200, 50, seconds=10, has_proxy=True),
    "5": Scenario("slow", 3000, 120, seconds=2, has_proxy=True, timeout="10s"),
    "6": Scenario("worker", 400, 290, seconds=0.5),
    "7": Scenario("slow", 800, 360, (3,), seconds=3, storm_lasts=8, open_files=1024),
    "8": Scenario("hangs", 1, 240, (100,), seconds=90),
    "9": Scenario("slow", 1, 290, (), seconds=80),
    "10": Scenario("rejects", 50, 60, seconds=3),
}


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return f"127.0.0.1:{probe.getsockname()[1]}"


async def call(url: str, body: object = None) -> int:
    """Send a POST, or a GET without a body. Return the status, or 0 for none."""

    def send() -> int:
        data = None if body is None else json.dumps(body).encode()
        headers = {"Content-Type": "application/json"}
        try:
            with OPENER.open(urllib.request.Request(url, data, headers), timeout=60):
                return 200
        except OSError as error:
            return error.code if isinstance(error, urllib.error.HTTPError) else 0

    return await asyncio.to_thread(send)


async def wait_for(url: str) -> None:
    for _ in range(600):
        if await call(url) == 200:
            return
        await asyncio.sleep(0.1)
    sys.exit(f"{url} does not respond")


class Run:
    """One scenario: its processes, and the receiver that counts."""

    def __init__(self, scenario: Scenario, stack: ExitStack) -> None:
        self.scenario, self.stack = scenario, stack
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.api, self.ntfy = free_address(), free_address()
        self.began, self.worker = time.time(), asyncio.Lock()
        self.never = asyncio.Event()
        self.requests: list[float] = []
        self.copies: Counter[tuple[str, str]] = Counter()
        self.arrived: dict[str, float] = {}

    def now(self) -> float:
        return time.time() - self.began

    def time(self, offset: float) -> str:
        return datetime.fromtimestamp(self.began + offset, timezone.utc).isoformat()

    def spawn(self, *command: str) -> None:
        limit = ["prlimit", f"--nofile={self.scenario.open_files}"]
        process = subprocess.Popen(
            [*limit, *command], cwd=self.directory, stderr=subprocess.DEVNULL
        )
        self.stack.callback(process.wait)
        self.stack.callback(process.terminate)

    async def serve(self, name: str, path: str) -> int:
        service, seconds = self.scenario.service, self.scenario.seconds
        if service == "ntfy":
            return await call(f"http://{self.ntfy}{path}", name)
        if service == "rejects":
            return 500 if name == "s0" or self.now() < seconds else 200
        if service == "worker":
            async with self.worker:
                await asyncio.sleep(seconds)
        elif service == "slow":
            await asyncio.sleep(seconds)
        elif self.now() < seconds:
            await self.never.wait()
        return 200

    async def connected(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        with suppress(OSError, EOFError, asyncio.CancelledError):
            while True:
                head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
                length = int(head.split("content-length:")[1].split()[0])
                body = json.loads(await reader.readexactly(length))
                name = body["groupLabels"]["alertname"]
                self.requests.append(self.now())
                status = await self.serve(name, head.split()[1])
                if status == 200:
                    self.copies[name, body["status"]] += 1
                    self.arrived.setdefault(name, self.now())
                writer.write(b"HTTP/1.1 %d -\r\nContent-Length: 0\r\n\r\n" % status)
        writer.close()

    async def start_receiver(self) -> str:
        server = await asyncio.start_server(self.connected, "127.0.0.1", backlog=4096)
        self.stack.callback(server.close)
        self.stack.callback(self.never.set)
        upstream = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        if self.scenario.service == "ntfy":
            (self.directory / "ntfy.yml").write_text(f"listen-http: {self.ntfy}")
            self.spawn("ntfy", "serve", "--config=ntfy.yml")
            await wait_for(f"http://{self.ntfy}/v1/health")
        if not self.scenario.has_proxy:
            return f"http://{upstream}"
        listen = free_address()
        (self.directory / "nginx.conf").write_text(
            NGINX.format(listen=listen, upstream=upstream)
        )
        key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key"
        command = f"openssl req -x509 {key} -subj /CN=receiver -out cert".split()
        subprocess.run(command, cwd=self.directory, check=True, capture_output=True)
        self.spawn("nginx", "-p", str(self.directory), "-c", "nginx.conf")
        return f"https://{listen}"

    async def start(self, program: str) -> None:
        url = await self.start_receiver()
        timeout = self.scenario.timeout and f"timeout: {self.scenario.timeout},"
        tls = "http_config: {tls_config: {insecure_skip_verify: true}}"
        receivers = ", ".join(
            f"{{name: {to}, webhook_configs: [{{url: '{url}/{to}', {timeout} {tls}}}]}}"
            for to in ("storm", "other")
        )
        (self.directory / "alertmanager.yml").write_text(
            f"route: {{receiver: storm, group_by: [alertname], group_wait: {GROUP_WAIT}s,"
            " routes: [{receiver: other, matchers: [to=other]}]}\n"
            f"receivers: [{receivers}]"
        )
        flags = ["--config.file=alertmanager.yml", "--cluster.listen-address="]
        self.spawn(program, *flags, f"--web.listen-address={self.api}")
        await wait_for(f"http://{self.api}/-/ready")

    async def fire(self, names: list[str], to: str, at: int, lasts: int) -> None:
        await asyncio.sleep(at - self.now())
        starts, ends = self.time(at), self.time(at + lasts)
        alerts = [
            {"labels": {"alertname": it, "to": to}, "startsAt": starts, "endsAt": ends}
            for it in names
        ]
        await call(f"http://{self.api}/api/v2/alerts", alerts)

    async def silence(self, at: int) -> None:
        await asyncio.sleep(at - self.now())
        silence = {
            "matchers": [{"name": "to", "value": "storm", "isRegex": False}],
            "startsAt": self.time(0),
            "endsAt": self.time(3600),
            "createdBy": "benchmark",
            "comment": "storm",
        }
        await call(f"http://{self.api}/api/v2/silences", silence)

    async def measure(self) -> str:
        it, self.began = self.scenario, time.time()
        storm = [f"s{number}" for number in range(it.groups)]
        await asyncio.gather(
            self.fire(storm, "storm", 0, it.storm_lasts),
            *(self.fire([f"p{at}"], it.page_receiver, at, 240) for at in it.pages),
            *([self.silence(it.silenced_at)] if it.silenced_at else []),
            asyncio.sleep(it.end),
        )
        never = float("inf")
        delays = [self.arrived.get(f"p{at}", never) - at - GROUP_WAIT for at in it.pages]
        states = Counter(state for name, state in self.copies if name[0] == "s")
        last = max((self.arrived.get(name, 0) for name in storm), default=0)
        return (
            f"slowest page {max(delays, default=0):.1f}s, {states['firing']} groups"
            f" delivered by {last:.0f}s, {states['resolved']} resolved,"
            f" {self.copies.total() - len(self.copies)} duplicates,"
            f" {len(self.requests)} requests by {max(self.requests, default=0):.0f}s"
        )


async def run(program: str, name: str) -> None:
    with ExitStack() as stack:
        scenario = Run(SCENARIOS[name], stack)
        await scenario.start(program)
        print(f"{name}: {await scenario.measure()}", flush=True)


async def main() -> None:
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(SCENARIOS):
        sys.exit(__doc__)
    resource.setrlimit(resource.RLIMIT_NOFILE, (16384, 16384))
    program = str(Path(sys.argv[1]).resolve())
    await asyncio.gather(*(run(program, name) for name in sys.argv[2:] or SCENARIOS))


if __name__ == "__main__":
    asyncio.run(main())
