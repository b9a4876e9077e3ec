"""Processes and HTTP on loopback, for the Python benchmarks."""

import asyncio
import json
import os
import random
import socket
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from pathlib import Path

# The status, any further header lines, and the body.
Response = tuple[int, str, str]
Process = subprocess.Popen[bytes]

OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))
USED_PORTS: set[int] = set()


def free_address() -> str:
    """Never repeats a port, because its process may not be listening yet.

    No outgoing connection can take it meanwhile, as it is below the ephemeral range.
    """
    while True:
        port = random.randrange(2000, 9000)
        if port in USED_PORTS:
            continue
        USED_PORTS.add(port)
        with suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return f"127.0.0.1:{port}"


def spawn(
    stack: ExitStack,
    directory: Path,
    name: str,
    *command: str,
    stdin: int | None = None,
) -> Process:
    """Start a process that ends with `stack`, and logs to NAME.log in `directory`."""
    with (directory / f"{name}.log").open("ab") as log:
        process = subprocess.Popen(command, cwd=directory, stdin=stdin, stderr=log)
    stack.callback(process.wait)
    stack.callback(process.terminate)
    return process


async def stop(process: Process) -> None:
    process.terminate()
    while process.poll() is None:
        await asyncio.sleep(0.1)


def anonymous_mib(process: Process) -> float:
    """Leaves out file-backed pages, which the kernel reclaims on a busy machine."""
    status = Path(f"/proc/{process.pid}/status").read_text()
    return int(status.split("RssAnon:")[1].split()[0]) / 1024


def cpu_seconds(process: Process) -> float:
    fields = Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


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


async def read_request(reader: asyncio.StreamReader) -> tuple[bytes, bytes]:
    """The head and the body of the next request."""
    head = await reader.readuntil(b"\r\n\r\n")
    length = (head.lower() + b"content-length:0").split(b"content-length:")[1]
    return head, await reader.readexactly(int(length.split()[0]))


async def listen_at(
    address: str, respond: Callable[[str, bytes], Awaitable[Response]]
) -> asyncio.Server:
    """Serve HTTP. `respond` gets each request's path, in lower case, and its body."""

    async def connected(
        reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        with suppress(OSError, EOFError, asyncio.CancelledError):
            while True:
                head, content = await read_request(reader)
                path = head.decode().lower().split()[1]
                status, header, body = await respond(path, content)
                header += f"Content-Length: {len(body)}\r\n"
                writer.write(f"HTTP/1.1 {status} -\r\n{header}\r\n{body}".encode())
        writer.close()

    host, port = address.split(":")
    return await asyncio.start_server(connected, host, port, backlog=4096)
