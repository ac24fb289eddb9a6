#!/usr/bin/env python3
"""Measures webhooks that answer slowly, and commands that handle many events or devices."""

import asyncio
import json
import subprocess
import time
from dataclasses import dataclass, field
from itertools import count

from alarm_rules import timed
from alarms import wait_until_idle, with_readings
from dev_hub import DevHub, new_hub, parse_arguments, print_head, print_row

RECEIVER_HOST = "127.0.30.26"
RESPONSE = b"HTTP/1.1 204 No Content\r\n\r\n"
SLOW_EVERY = 50
# The usual delay, that of one request in `SLOW_EVERY`, and the size of a batch.
WEBHOOKS = [(0, 0, 1), (20, 20, 1), (20, 500, 1), (100, 100, 1), (20, 20, 10), (100, 100, 2)]


@dataclass
class Receiver:
    """A webhook that checks the order of each device's messages."""

    delay_ms: int
    slow_delay_ms: int
    events: int = 0
    reordered: int = 0
    last: dict[str, str] = field(default_factory=dict)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            for number in count(hash(writer) // 16):
                head = (await reader.readuntil(b"\r\n\r\n")).lower()
                body = json.loads(await reader.readexactly(int(head.split(b"content-length:")[1].split()[0])))
                await asyncio.sleep((self.delay_ms if number % SLOW_EVERY else self.slow_delay_ms) / 1000)
                for event in body if isinstance(body, list) else [body]:
                    self.reordered += event["time"] < self.last.get(event["subject"], "")
                    self.last[event["subject"]] = event["time"]
                    self.events += 1
                writer.write(RESPONSE)
        except asyncio.IncompleteReadError, ConnectionError:
            writer.close()

    async def rate(self, hub: DevHub, batch_size: int, seconds: int) -> float:
        """Returns the messages a second from the first request on."""
        server = await asyncio.start_server(self.serve, RECEIVER_HOST, backlog=1024)
        url = f"http://{RECEIVER_HOST}:{server.sockets[0].getsockname()[1]}/"
        options = ["--url", url, "--max-batch-size", str(batch_size), "--start-at", "earliest"]
        await asyncio.to_thread(hub.roost, "endpoint", "create", "http", "hook", *options)
        await asyncio.to_thread(hub.roost, "route", "create", "all", "--endpoint-name", "hook")
        while not self.events:
            await asyncio.sleep(0.01)
        began, before = time.monotonic(), self.events
        await asyncio.sleep(seconds)
        rate = (self.events - before) / (time.monotonic() - began)
        await asyncio.to_thread(hub.roost, "route", "delete", "all")
        await asyncio.to_thread(hub.roost, "endpoint", "delete", "hook")
        server.close()
        if self.reordered:
            raise SystemExit(f"{self.reordered} messages have overtaken others of their devices")
        return rate


def webhooks(hub: DevHub, quick: bool) -> None:
    print_head("a webhook's delay, ms", f"that of one request in {SLOW_EVERY}", "events in a request", "msg/s")
    for delay, slow_delay, batch_size in WEBHOOKS:
        rate = asyncio.run(Receiver(delay, slow_delay).rate(hub, batch_size, 1 if quick else 20))
        print_row(str(delay), str(slow_delay), str(batch_size), f"{rate:,.0f}")


def commands(hub: DevHub, quick: bool) -> None:
    def run(*words: str) -> None:
        timed(f"`roost {' '.join(words)}`", lambda: hub.roost(*words, output=subprocess.DEVNULL))

    events, twins, deleted = (3_000, 1_000, 100) if quick else (300_000, 100_000, 1_000)
    print_head("command", "seconds")
    run("monitor-events", "--from", "earliest", "--count", str(events), "--json")
    run("monitor-events", "--from", "earliest", "--count", str(events))
    run("measurement", "set", "humidity")
    run("measurement", "set", "humidity", "--unit", "%")
    tags = {"b": "plant-7", "c": "north", "d": True}
    lines = ({"id": f"t{n}", "tags": tags | {"a": n, "e": n % 500}} for n in range(twins))
    hub.roost("import", "-", text="\n".join(map(json.dumps, lines)))
    wait_until_idle(hub, 30)
    run("query", "SELECT * FROM devices", "--max", str(twins), "--json")
    ids = [f"t{n}" for n in range(0, twins, twins // deleted)]
    timed(f"`roost device delete` with {deleted:,} ids", lambda: hub.roost("device", "delete", *ids))


def main() -> None:
    parts = {"webhooks": webhooks, "commands": commands}
    binaries, chosen, quick = parse_arguments(__doc__, [*parts])
    with new_hub(binaries) as empty:
        hub = with_readings(empty, 1_000 if quick else 10_000, 100, 3000)
        wait_until_idle(hub, 30)
        for name in chosen:
            parts[name](hub, quick)


if __name__ == "__main__":
    main()
