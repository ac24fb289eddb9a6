"""librdkafka's mock cluster of three brokers, each behind a port on HOST. Prints their addresses.

    kafka_mock.py HOST kafka|kafkas [BYTES]

The ports add TLS, have the mock refuse a produce request of more than BYTES as too large, or one with
`"invalid":true` as invalid, and mend one answer: the mock refuses a later version of ApiVersions in a form that only librdkafka reads, not in that of KIP-511.
"""

import asyncio
import os
import ssl
import struct
import sys
from collections.abc import Callable
from contextlib import closing, suppress
from ctypes import CDLL, c_char_p, c_size_t, c_void_p
from functools import partial
from pathlib import Path

import confluent_kafka

PRODUCE, API_VERSIONS, NEWEST_VERSION = 0, 18, 2
UNKNOWN_TOPIC, TOO_LARGE, UNSUPPORTED_VERSION, INVALID_RECORD = 3, 10, 35, 87
PRODUCER = 0


def library() -> CDLL:
    """The one that the Python client has loaded, which offers none of the mock's functions itself."""
    loaded = (line.split()[-1] for line in Path("/proc/self/maps").read_text().splitlines())
    rdkafka = CDLL(next(path for path in loaded if "/librdkafka" in path))
    rdkafka.rd_kafka_new.restype = rdkafka.rd_kafka_mock_cluster_new.restype = c_void_p
    rdkafka.rd_kafka_mock_cluster_bootstraps.restype = c_char_p
    return rdkafka


async def frame(reader) -> bytes:
    length = await reader.readexactly(4)
    return length + await reader.readexactly(int.from_bytes(length, "big"))


async def open_port(host: str, scheme: str, broker: str, judge: Callable[[bytes], None]) -> int:
    # The broker's next produce request gets the error that was pushed, whoever has sent it.
    turn = asyncio.Lock()

    async def forward(reader, writer):
        inner_reader, inner_writer = await asyncio.open_connection(*broker.split(":"))

        async def answer(request: bytes) -> bytes:
            inner_writer.write(request)
            return await frame(inner_reader)

        with closing(writer), closing(inner_writer), suppress(asyncio.IncompleteReadError, OSError):
            while request := await frame(reader):
                key, version, correlation = struct.unpack_from(">hhi", request, 4)
                if key == API_VERSIONS and version > NEWEST_VERSION:
                    refusal = (16, correlation, UNSUPPORTED_VERSION, 1, API_VERSIONS, 0, NEWEST_VERSION)
                    writer.write(struct.pack(">iihihhh", *refusal))
                elif key == PRODUCE:
                    async with turn:
                        judge(request)
                        writer.write(await answer(request))
                else:
                    writer.write(await answer(request))

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("server.pem", "server-key.pem")
    return (await asyncio.start_server(forward, host, 0, ssl=tls if scheme == "kafkas" else None)).sockets[0].getsockname()[1]


async def main(host: str, scheme: str, limit: str = "inf") -> None:
    confluent_kafka.libversion()
    rdkafka = library()
    cluster = c_void_p(rdkafka.rd_kafka_mock_cluster_new(c_void_p(rdkafka.rd_kafka_new(PRODUCER, None, None, 0)), 3))
    rdkafka.rd_kafka_mock_topic_create(cluster, b"events", 4, 3)
    rdkafka.rd_kafka_mock_topic_set_error(cluster, b"absent", UNKNOWN_TOPIC)
    brokers = rdkafka.rd_kafka_mock_cluster_bootstraps(cluster).decode().split(",")

    def judge(number: int, request: bytes) -> None:
        if len(request) > float(limit):
            rdkafka.rd_kafka_mock_broker_push_request_error_rtts(cluster, number, PRODUCE, c_size_t(1), TOO_LARGE, 0)
        elif b'"invalid":true' in request:
            rdkafka.rd_kafka_mock_broker_push_request_error_rtts(cluster, number, PRODUCE, c_size_t(1), INVALID_RECORD, 0)

    ports = [await open_port(host, scheme, broker, partial(judge, number)) for number, broker in enumerate(brokers, 1)]
    for number, port in enumerate(ports, 1):
        rdkafka.rd_kafka_mock_broker_set_host_port(cluster, number, host.encode(), port)
    print(*(f"{host}:{port}" for port in ports), flush=True)
    await asyncio.to_thread(sys.stdin.read)
    os._exit(0)


asyncio.run(main(*sys.argv[1:]))
