"""A proxy for an Alertmanager that makes some reads of its counters inconsistent.

Alertmanager collects its counters one by one. A request that fails meanwhile is in one
counter and not yet in the other. Without this proxy, that takes a storm.
"""

import asyncio
import random
import re
from contextlib import suppress

from processes import OPENER, read_request

# Of the reads that follow a failed request.
INCONSISTENT_SHARE = 0.1
SCRAPE = b"x-prometheus-scrape-timeout-seconds"
SAMPLE = rb'(?m)^(alertmanager_notification_%s_total\{integration="webhook"\}) (\d+)$'
REQUESTS, FAILED = SAMPLE % b"requests", SAMPLE % b"requests_failed"


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while data := await reader.read(65536):
            writer.write(data)
    writer.close()


class CounterProxy:
    def __init__(self, alertmanager: str, seed: str) -> None:
        self.alertmanager, self.rng = alertmanager, random.Random(seed)
        self.failed = 0
        self.inconsistent_reads = 0

    def read_metrics(self) -> bytes:
        with OPENER.open(f"http://{self.alertmanager}/metrics", timeout=60) as response:
            text: bytes = response.read()
        before, self.failed = self.failed, int(re.findall(FAILED, text)[0][1])
        if self.failed == before or self.rng.random() >= INCONSISTENT_SHARE:
            return text
        self.inconsistent_reads += 1
        lagging = self.rng.choice([REQUESTS, FAILED])
        return re.sub(lagging, lambda it: b"%s %d" % (it[1], int(it[2]) - 1), text)

    async def relay(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        host, port = self.alertmanager.split(":")
        responses, upstream = await asyncio.open_connection(host, port)
        copying = asyncio.create_task(copy(responses, writer))
        with suppress(OSError, EOFError, asyncio.CancelledError):
            while True:
                head, body = await read_request(reader)
                if head.startswith(b"GET /metrics") and SCRAPE not in head.lower():
                    text = await asyncio.to_thread(self.read_metrics)
                    response = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s"
                    writer.write(response % (len(text), text))
                else:
                    upstream.write(head + body)
        copying.cancel()
        upstream.close()
        writer.close()

    async def listen_at(self, address: str) -> asyncio.Server:
        host, port = address.split(":")
        return await asyncio.start_server(self.relay, host, port)
