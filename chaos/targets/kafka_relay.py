"""Apache Kafka with a relay before each controller, so that a broker can be cut off while clients still reach it."""

import asyncio
import socket
import threading
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

from apache_kafka import BROKERS, ApacheKafka

# The size, key, version and correlation id of a request, and the length of its client id.
HEADER_BYTES = 14


class RelayedKafka(ApacheKafka):
    """The relays refuse all traffic from and to the node `cut_off`."""

    def __init__(self, folder: Path, host: str, pki: Path):
        super().__init__(folder, host, pki)
        self.relays: dict[int, socket.socket] = {}
        for broker in BROKERS:
            while (port := self.free_port()) in (self.port, *self.ports.values()):
                pass
            self.relays[broker] = socket.create_server((host, port))
        threading.Thread(target=lambda: asyncio.run(self.serve()), daemon=True).start()

    def controller_address(self, broker: int) -> str:
        return f"{self.host}:{self.relays[broker].getsockname()[1]}"

    async def serve(self) -> None:
        servers = [await asyncio.start_server(partial(self.relay, one), sock=self.relays[one]) for one in BROKERS]
        await asyncio.gather(*(server.serve_forever() for server in servers))

    async def relay(self, controller: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(asyncio.IncompleteReadError, OSError):
            header = await reader.readexactly(HEADER_BYTES)
            client_id = await reader.readexactly(int.from_bytes(header[-2:], "big"))
            # A node's client ids end in its number.
            nodes = (controller, int(client_id[-1:]))
            responses, requests = await asyncio.open_connection(self.host, self.ports[controller, "CONTROLLER"])
            requests.write(header + client_id)
            await asyncio.gather(self.copy(nodes, reader, requests), self.copy(nodes, responses, writer))

    async def copy(self, nodes: tuple[int, int], reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError):
            while (data := await reader.read(1 << 16)) and self.cut_off not in nodes:
                writer.write(data)
                await writer.drain()
