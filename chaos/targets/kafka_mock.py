"""librdkafka's mock cluster of three brokers, each behind a port on HOST. Prints their addresses.

    kafka_mock.py HOST kafka|kafkas

The ports add TLS, and mend one answer: the mock refuses a later version of ApiVersions in a form that only librdkafka
reads, not in that of KIP-511.
"""

import asyncio
import os
import ssl
import struct
import sys
from ctypes import CDLL, c_char_p, c_void_p
from pathlib import Path

import confluent_kafka

API_VERSIONS, NEWEST_VERSION = 18, 2
UNKNOWN_TOPIC, UNSUPPORTED_VERSION = 3, 35
PRODUCER = 0


def library() -> CDLL:
    """The one that the Python client has loaded, which offers none of the mock's functions itself."""
    loaded = (line.split()[-1] for line in Path("/proc/self/maps").read_text().splitlines())
    rdkafka = CDLL(next(path for path in loaded if "/librdkafka" in path))
    rdkafka.rd_kafka_new.restype = rdkafka.rd_kafka_mock_cluster_new.restype = c_void_p
    rdkafka.rd_kafka_mock_cluster_bootstraps.restype = c_char_p
    return rdkafka


async def open_port(host: str, scheme: str, broker: str) -> int:
    async def copy(reader, writer):
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()
        writer.close()

    async def forward(reader, writer):
        while True:
            length = await reader.readexactly(4)
            request = await reader.readexactly(int.from_bytes(length, "big"))
            key, version, correlation = struct.unpack_from(">hhi", request)
            if key != API_VERSIONS or version <= NEWEST_VERSION:
                break
            writer.write(struct.pack(">iihihhh", 16, correlation, UNSUPPORTED_VERSION, 1, API_VERSIONS, 0, NEWEST_VERSION))
        inner_reader, inner_writer = await asyncio.open_connection(*broker.split(":"))
        inner_writer.write(length + request)
        await asyncio.gather(copy(reader, inner_writer), copy(inner_reader, writer), return_exceptions=True)

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("server.pem", "server-key.pem")
    return (await asyncio.start_server(forward, host, 0, ssl=tls if scheme == "kafkas" else None)).sockets[0].getsockname()[1]


async def main(host: str, scheme: str) -> None:
    confluent_kafka.libversion()
    rdkafka = library()
    cluster = c_void_p(rdkafka.rd_kafka_mock_cluster_new(c_void_p(rdkafka.rd_kafka_new(PRODUCER, None, None, 0)), 3))
    rdkafka.rd_kafka_mock_topic_create(cluster, b"events", 4, 3)
    rdkafka.rd_kafka_mock_topic_set_error(cluster, b"absent", UNKNOWN_TOPIC)
    brokers = rdkafka.rd_kafka_mock_cluster_bootstraps(cluster).decode().split(",")
    ports = [await open_port(host, scheme, broker) for broker in brokers]
    for number, port in enumerate(ports, 1):
        rdkafka.rd_kafka_mock_broker_set_host_port(cluster, number, host.encode(), port)
    print(*(f"{host}:{port}" for port in ports), flush=True)
    await asyncio.to_thread(sys.stdin.read)
    os._exit(0)


asyncio.run(main(*sys.argv[1:]))
