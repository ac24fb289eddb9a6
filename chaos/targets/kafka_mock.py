"""librdkafka's mock cluster of three brokers, each behind a port on HOST. Prints their addresses.

    kafka_mock.py HOST kafka|kafkas

Each input line is a JSON object with changes to `Behaviour`, and is answered with the `Counts`. The ports add TLS, and
for the hub's connections they add what the mock lacks: a login, rights, a quota, size limits, added partitions and the
check of sequence numbers. A batch with `"invalid":true` is refused as invalid, and one with `"poison":true`
always causes an unknown error.
"""

import asyncio
import json
import os
import ssl
import struct
import sys
import time
from collections import deque
from contextlib import closing, suppress
from ctypes import CDLL, c_char_p, c_void_p
from dataclasses import asdict, dataclass, field
from functools import partial
from io import BytesIO
from pathlib import Path
from typing import Any

import confluent_kafka

PRODUCE, METADATA, SASL_HANDSHAKE, API_VERSIONS, INIT_PRODUCER_ID, SASL_AUTHENTICATE = 0, 3, 17, 18, 22, 36
DESCRIBE_CONFIGS = 32
# The versions that the hub is offered: those without tagged fields, which are all that this file reads.
VERSIONS = {PRODUCE: (3, 8), METADATA: (1, 8), SASL_HANDSHAKE: (1, 1), API_VERSIONS: (0, 2)}
VERSIONS |= {INIT_PRODUCER_ID: (0, 1), SASL_AUTHENTICATE: (1, 1), DESCRIBE_CONFIGS: (1, 2)}
UNKNOWN_TOPIC, NO_LEADER, TOO_LARGE, NOT_REPLICATED, TOPIC_DENIED, CLUSTER_DENIED = 3, 5, 10, 20, 29, 31
UNSUPPORTED_MECHANISM, NO_SASL, UNSUPPORTED_VERSION, OUT_OF_ORDER, LOGIN_FAILED, INVALID_RECORD = 33, 34, 35, 45, 58, 87
UNKNOWN_ERROR, POLICY_VIOLATION = -1, 44
WRITE, DESCRIBE = 1 << 4, 1 << 8
PRODUCER = 0
MAX_PARTITIONS = 8
SESSION_MILLISECONDS = 2000


@dataclass
class Behaviour:
    partitions: int = 4
    # The leader of each partition, or -1. Brokers are numbered from 1.
    leaders: list[int] = field(default_factory=list)
    # The host and port that all brokers advertise instead of their own.
    advertised: tuple[str, int] | None = None
    max_batch_bytes: int = 1 << 20
    # The rate that all connections share, in bytes per second.
    quota: int | None = None
    may_write: bool = True
    # The password for the mechanism PLAIN.
    password: str | None = None
    requires_certificate: bool = False
    # These brokers store what they get, and never answer.
    silent: list[int] = field(default_factory=list)
    # Batches are stored, and answered with NOT_ENOUGH_REPLICAS_AFTER_APPEND.
    lacks_replicas: bool = False
    # This many requests are stored, and their connections closed.
    lost_responses: int = 0
    # From the next batch on, the producers known by then get OUT_OF_ORDER_SEQUENCE_NUMBER, as after data loss.
    forgets_producers: bool = False
    # The cluster has another id, and takes each batch of the producers known so far for another producer's duplicate.
    is_rebuilt: bool = False
    # These brokers have lost the controller. They neither store nor answer a batch, and describe a topic as the hub
    # last saw it before, or else as missing.
    cut_off: list[int] = field(default_factory=list)
    # The seconds that each answer takes.
    latency: float = 0
    # Batches are refused with POLICY_VIOLATION and a pause of this many seconds.
    policy_pause: float | None = None
    # A request with more batches is too large, and its connection is closed.
    max_request_batches: int = MAX_PARTITIONS
    allows_idempotence: bool = True
    # Of three replicas. The topic's min.insync.replicas is 2.
    in_sync_replicas: int = 3


@dataclass
class Counts:
    unanswered: int = 0
    duplicates: int = 0
    largest_batch: int = 0
    # The requests for the metadata of all topics.
    listings: int = 0
    # The most duplicates in one request.
    largest_repeat: int = 0
    oversized_requests: int = 0
    # The batches that came during a `policy_pause`.
    early_batches: int = 0


class Reader(BytesIO):
    def number(self, size: int) -> int:
        return int.from_bytes(self.read(size), "big", signed=True)

    def sized(self, size: int) -> bytes:
        return self.read(max(self.number(size), 0))


def string(text: bytes) -> bytes:
    return struct.pack(">h", len(text)) + text


def sized(content: bytes) -> bytes:
    return struct.pack(">i", len(content)) + content


def array(elements: list[bytes]) -> bytes:
    return struct.pack(">i", len(elements)) + b"".join(elements)


async def frame(reader: asyncio.StreamReader) -> bytes:
    return await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big"))


def library() -> CDLL:
    """The one that the Python client has loaded, which offers none of the mock's functions itself."""
    confluent_kafka.libversion()
    loaded = (line.split()[-1] for line in Path("/proc/self/maps").read_text().splitlines())
    rdkafka = CDLL(next(path for path in loaded if "/librdkafka" in path))
    rdkafka.rd_kafka_new.restype = rdkafka.rd_kafka_mock_cluster_new.restype = c_void_p
    rdkafka.rd_kafka_mock_cluster_bootstraps.restype = c_char_p
    return rdkafka


class Cluster:
    def __init__(self) -> None:
        self.rdkafka = library()
        client = c_void_p(self.rdkafka.rd_kafka_new(PRODUCER, None, None, 0))
        self.mock = c_void_p(self.rdkafka.rd_kafka_mock_cluster_new(client, 3))
        self.rdkafka.rd_kafka_mock_topic_create(self.mock, b"events", MAX_PARTITIONS, 3)
        self.rdkafka.rd_kafka_mock_topic_set_error(self.mock, b"absent", UNKNOWN_TOPIC)
        self.brokers: list[str] = self.rdkafka.rd_kafka_mock_cluster_bootstraps(self.mock).decode().split(",")
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain("server.pem", "server-key.pem")
        self.tls.load_verify_locations("ca.pem")
        self.behaviour, self.counts = Behaviour(), Counts()
        # The first sequence number and the size of the last five batches, by producer id and partition.
        self.batches: dict[tuple[int, int], deque[tuple[int, int]]] = {}
        self.reused_ids: set[int] = set()
        self.appending = asyncio.Lock()
        self.paused_until = 0.0
        # The last metadata of each topic, and the same when brokers were cut off.
        self.metadata: dict[bytes, bytes] = {}
        self.old_metadata: dict[bytes, bytes] = {}

    def change(self, changes: dict[str, Any]) -> None:
        self.behaviour = Behaviour(**asdict(self.behaviour) | changes)
        for partition, leader in enumerate(changes.get("leaders", [])):
            # The mock crashes when a partition without a leader is read, so only the hub is told about those.
            if leader > 0:
                self.rdkafka.rd_kafka_mock_partition_set_leader(self.mock, b"events", partition, leader)
        if changes.get("cut_off"):
            self.old_metadata = dict(self.metadata)
        if changes.get("is_rebuilt"):
            self.reused_ids = {producer for producer, _ in self.batches}
        self.tls.verify_mode = ssl.CERT_REQUIRED if self.behaviour.requires_certificate else ssl.CERT_NONE

    def pause_for(self, size: int) -> float:
        """Charges a request to the quota, and returns the seconds for which its connection is ignored."""
        if not self.behaviour.quota:
            return 0
        now = time.monotonic()
        self.paused_until = max(self.paused_until, now) + size / self.behaviour.quota
        return self.paused_until - now


@dataclass
class Connection:
    cluster: Cluster
    broker: int
    inner: tuple[asyncio.StreamReader, asyncio.StreamWriter]
    session_end: float = 0
    pause: float = 0

    async def forward(self, request: bytes) -> bytes:
        """Returns the mock's response without its correlation id."""
        self.inner[1].write(sized(request))
        return (await frame(self.inner[0]))[4:]

    async def answer(self, request: bytes) -> bytes:
        body = Reader(request)
        key, version, _correlation, client = body.number(2), body.number(2), body.number(4), body.sized(2)
        if key == API_VERSIONS and version > VERSIONS[key][1]:
            # The mock refuses a later version in a form that only librdkafka reads, not in that of KIP-511.
            return struct.pack(">hihhh", UNSUPPORTED_VERSION, 1, key, *VERSIONS[key])
        if not client.startswith(b"roost-"):
            return await self.forward(request)
        behaviour = self.cluster.behaviour
        await asyncio.sleep(behaviour.latency)
        if key == API_VERSIONS:
            offered = [one for one in VERSIONS if one != INIT_PRODUCER_ID or behaviour.allows_idempotence]
            versions = [struct.pack(">hhh", one, *VERSIONS[one]) for one in offered]
            return bytes(2) + array(versions) + bytes(4 if version else 0)
        if key in (SASL_HANDSHAKE, SASL_AUTHENTICATE):
            return self.log_in(key, body)
        if behaviour.password and time.monotonic() > self.session_end:
            raise ConnectionAbortedError
        if key == PRODUCE:
            return await self.produce(request, version, body)
        if key == METADATA:
            self.cluster.counts.listings += body.number(4) < 0
            topic, metadata = body.sized(2), self.describe(version, Reader(await self.forward(request)))
            if self.broker in behaviour.cut_off:
                return self.cluster.old_metadata.get(topic, metadata)
            self.cluster.metadata[topic] = metadata
            return metadata
        if key == DESCRIBE_CONFIGS:
            setting = string(b"min.insync.replicas") + string(b"2") + bytes(7)
            return bytes(4) + array([struct.pack(">hhb", 0, -1, 2) + string(b"events") + array([setting])])
        if key == INIT_PRODUCER_ID and not behaviour.may_write:
            return struct.pack(">ihqh", 0, CLUSTER_DENIED, -1, -1)
        return await self.forward(request)

    def log_in(self, key: int, body: Reader) -> bytes:
        password = self.cluster.behaviour.password
        if key == SASL_HANDSHAKE:
            code = NO_SASL if not password else 0 if body.sized(2) == b"PLAIN" else UNSUPPORTED_MECHANISM
            return struct.pack(">h", code) + array([string(b"PLAIN")])
        if body.sized(4).split(b"\0")[-1].decode() != password:
            # The bytes are null, as those of Event Hubs.
            return struct.pack(">h", LOGIN_FAILED) + string(b"Authentication failed") + struct.pack(">iq", -1, 0)
        self.session_end = time.monotonic() + SESSION_MILLISECONDS / 1000
        return struct.pack(">hhiq", 0, -1, 0, SESSION_MILLISECONDS)

    def describe(self, version: int, response: Reader) -> bytes:
        """Changes the advertised addresses, the partitions and the rights in the mock's metadata."""
        behaviour = self.cluster.behaviour
        result = response.read(4 if version >= 3 else 0)
        brokers = []
        for _ in range(response.number(4)):
            number, host, port, _rack = response.read(4), response.sized(2), response.number(4), response.sized(2)
            if behaviour.advertised:
                host, port = behaviour.advertised[0].encode(), behaviour.advertised[1]
            brokers.append(number + string(host) + struct.pack(">ih", port, -1))
        cluster_id = string(response.sized(2) + b"-2" * behaviour.is_rebuilt) if version >= 2 else b""
        result += array(brokers) + cluster_id + response.read(4)
        topics = []
        for _ in range(response.number(4)):
            topic = response.read(2) + string(response.sized(2)) + response.read(1)
            partitions = []
            for index in range(response.number(4)):
                partition = response.read(14 if version >= 7 else 10)
                if behaviour.leaders[index : index + 1] == [-1]:
                    partition = struct.pack(">hii", NO_LEADER, index, -1) + partition[10:]
                for limit in [None, behaviour.in_sync_replicas, None][: 3 if version >= 5 else 2]:
                    partition += array([response.read(4) for _ in range(response.number(4))][:limit])
                partitions.append(partition)
            rights = struct.pack(">i", DESCRIBE | WRITE * behaviour.may_write) if version >= 8 else b""
            response.read(len(rights))
            if self.broker in behaviour.cut_off:
                topic, partitions = struct.pack(">h", UNKNOWN_TOPIC) + topic[2:], []
            topics.append(topic + array(partitions[: behaviour.partitions]) + rights)
        return result + array(topics) + response.read()

    async def produce(self, request: bytes, version: int, body: Reader) -> bytes:
        cluster = self.cluster
        _transaction, _acks_timeout_and_count, topic = body.sized(2), body.read(10), body.sized(2)
        head = request[: body.tell()]
        if self.broker in cluster.behaviour.cut_off:
            await asyncio.Event().wait()
        if (batches := body.number(4)) > cluster.behaviour.max_request_batches:
            cluster.counts.oversized_requests += 1
            raise ConnectionAbortedError
        results, duplicates = [], cluster.counts.duplicates
        for _ in range(batches):
            partition, batch = body.number(4), body.sized(4)
            async with cluster.appending:
                code = await self.append(head, partition, batch)
            if not code and cluster.behaviour.lacks_replicas:
                code = NOT_REPLICATED
            offsets = bytes(24 if version >= 5 else 16)
            explanation = array([]) + struct.pack(">h", -1) if version >= 8 else b""
            results.append(struct.pack(">ih", partition, code) + offsets + explanation)
        cluster.counts.largest_repeat = max(cluster.counts.largest_repeat, cluster.counts.duplicates - duplicates)
        if cluster.behaviour.lost_responses:
            cluster.behaviour.lost_responses -= 1
            raise ConnectionAbortedError
        if self.broker in cluster.behaviour.silent:
            cluster.counts.unanswered += 1
            await asyncio.Event().wait()
        self.pause = cluster.pause_for(len(request))
        pause = cluster.behaviour.policy_pause or self.pause
        return array([string(topic) + array(results)]) + struct.pack(">i", int(pause * 1000))

    async def append(self, head: bytes, partition: int, batch: bytes) -> int:
        """Checks a batch in the order in which Kafka does, stores it, and returns the error code."""
        behaviour, counts = self.cluster.behaviour, self.cluster.counts
        if not behaviour.may_write:
            return TOPIC_DENIED
        if behaviour.policy_pause is not None:
            counts.early_batches += time.monotonic() < self.cluster.paused_until
            self.cluster.paused_until = time.monotonic() + behaviour.policy_pause
            return POLICY_VIOLATION
        if len(batch) > behaviour.max_batch_bytes:
            return TOO_LARGE
        if b'"invalid":true' in batch:
            return INVALID_RECORD
        if b'"poison":true' in batch:
            return UNKNOWN_ERROR
        producer, _epoch, first, count = struct.unpack_from(">qhii", batch, 43)
        known = self.cluster.batches.setdefault((producer, partition), deque(maxlen=5))
        if behaviour.forgets_producers:
            behaviour.forgets_producers = False
            self.cluster.batches = {key: deque([(-2, 1)]) for key in self.cluster.batches}
            return OUT_OF_ORDER
        if (first, count) in known or producer in self.cluster.reused_ids:
            counts.duplicates += 1
            return 0
        if known and first != sum(known[-1]):
            return OUT_OF_ORDER
        response = Reader(await self.forward(head + array([struct.pack(">i", partition) + sized(batch)])))
        _count, _topic, _count_and_partition = response.read(4), response.sized(2), response.read(8)
        code = response.number(2)
        if not code:
            known.append((first, count))
            counts.largest_batch = max(counts.largest_batch, len(batch))
        return code


async def serve(cluster: Cluster, broker: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    host, port = cluster.brokers[broker - 1].split(":")
    connection = Connection(cluster, broker, await asyncio.open_connection(host, port))
    with closing(writer), closing(connection.inner[1]), suppress(asyncio.IncompleteReadError, OSError):
        while request := await frame(reader):
            writer.write(sized(request[4:8] + await connection.answer(request)))
            await asyncio.sleep(connection.pause)
            connection.pause = 0


async def main(host: str, scheme: str) -> None:
    cluster = Cluster()
    addresses = []
    for broker in (1, 2, 3):
        tls = cluster.tls if scheme == "kafkas" else None
        server = await asyncio.start_server(partial(serve, cluster, broker), host, 0, ssl=tls)
        port = server.sockets[0].getsockname()[1]
        cluster.rdkafka.rd_kafka_mock_broker_set_host_port(cluster.mock, broker, host.encode(), port)
        addresses.append(f"{host}:{port}")
    print(*addresses, flush=True)
    while line := await asyncio.to_thread(sys.stdin.readline):
        cluster.change(json.loads(line))
        print(json.dumps(asdict(cluster.counts)), flush=True)
    os._exit(0)


asyncio.run(main(*sys.argv[1:]))
