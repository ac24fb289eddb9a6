"""A TCP forwarder: a name that can move, or a link between two sites that can be slow or cut.

    python forwarder.py ROUND_TRIP_SECONDS HOST:PORT=HOST:PORT…

As a program, it prints a line once it listens, and ends with its standard input.
"""

import asyncio
import contextlib
import math
import sys
import threading
import time
from collections.abc import Coroutine
from typing import Any, TypeVar

Address = tuple[str, int]
T = TypeVar("T")

CHUNK_BYTES = 1 << 16
# The most chunks that a connection delays in each direction. Beyond that, the sender waits.
MAX_DELAYED_CHUNKS = 1024


class Forwarder:
    """Listens at once. Without a target, it closes every connection."""

    def __init__(self, listen: Address, target: Address | None, round_trip: float = 0) -> None:
        self.target, self.round_trip = target, round_trip
        # Forwarding pauses while this is not positive.
        self.bytes_left = math.inf
        self.relays: set[asyncio.Task[None]] = set()
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        self.server = self.wait(asyncio.start_server(self.accept, *listen))
        self.port: int = self.server.sockets[0].getsockname()[1]

    def point_to(self, target: Address | None) -> None:
        """Returns once the open connections are closed."""
        self.wait(self.switch(target))

    def close(self) -> None:
        self.loop.call_soon_threadsafe(self.server.close)
        self.point_to(None)
        self.loop.call_soon_threadsafe(self.loop.stop)

    def wait(self, work: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self.loop).result()

    async def switch(self, target: Address | None) -> None:
        self.target = target
        for relay in self.relays:
            relay.cancel()
        await asyncio.gather(*self.relays, return_exceptions=True)

    def accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if not self.target:
            writer.close()
            return
        relay = asyncio.create_task(self.relay(reader, writer, self.target))
        self.relays.add(relay)
        relay.add_done_callback(self.relays.discard)
        relay.add_done_callback(lambda _: writer.close())

    async def relay(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, target: Address) -> None:
        # The TCP handshake takes a round trip too.
        await asyncio.sleep(self.round_trip)
        try:
            far_reader, far_writer = await asyncio.open_connection(*target)
            with contextlib.closing(far_writer):
                async with asyncio.TaskGroup() as tasks:
                    for source, sink in ((reader, far_writer), (far_reader, writer)):
                        delayed: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(MAX_DELAYED_CHUNKS)
                        tasks.create_task(self.receive(source, delayed))
                        tasks.create_task(self.send(delayed, sink))
        except* OSError:
            # One end has failed, and closing the other tells it.
            pass

    async def receive(self, source: asyncio.StreamReader, delayed: asyncio.Queue[tuple[float, bytes]]) -> None:
        while True:
            chunk = await source.read(CHUNK_BYTES)
            await delayed.put((time.monotonic() + self.round_trip / 2, chunk))
            if not chunk:
                return

    async def send(self, delayed: asyncio.Queue[tuple[float, bytes]], sink: asyncio.StreamWriter) -> None:
        while True:
            due, chunk = await delayed.get()
            await asyncio.sleep(due - time.monotonic())
            if not chunk:
                sink.write_eof()
                return
            while self.bytes_left <= 0:
                await asyncio.sleep(0.01)
            self.bytes_left -= len(chunk)
            sink.write(chunk)
            await sink.drain()


def parse_address(text: str) -> Address:
    host, port = text.rsplit(":", 1)
    return host, int(port)


def main() -> None:
    round_trip, *pairs = sys.argv[1:]
    with contextlib.ExitStack() as running:
        for pair in pairs:
            listen, target = map(parse_address, pair.split("="))
            running.callback(Forwarder(listen, target, float(round_trip)).close)
        print("ready", flush=True)
        sys.stdin.read()


if __name__ == "__main__":
    main()
