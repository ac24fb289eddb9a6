"""The parts of month.py that store the same readings in NATS JetStream and Kafka."""

import json
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from month_hub import Bench
from results import ROOT
from side_by_side.systems import PEER_DATA
from standby import wait_until

PEERS = ROOT / "benches/peers"
RATE = 100
READINGS = 200_000


def readings(bench: Bench, count: int) -> list[tuple[bytes, bytes]]:
    """Returns device ids and bodies."""
    command = [str(bench.binaries / "roost-load"), "readings", f"--readings={count}", f"--seconds={count // RATE}"]
    return [(body.split(b'"')[3], body) for body in subprocess.check_output(command).splitlines()]


@contextmanager
def running(script: str, *arguments: str) -> Iterator[None]:
    try:
        subprocess.run([PEERS / script, "start", *arguments], check=True)
        yield
    finally:
        subprocess.run([PEERS / script, "stop"], check=True)


def nats(bench: Bench) -> None:
    with running("nats.sh", "2m"), socket.create_connection(("127.0.0.1", 4221), timeout=60) as connection:
        stream = connection.makefile("rwb")
        stream.write(b'CONNECT {"verbose":false}\r\nSUB reply 1\r\n')

        def request(subject: bytes, body: bytes) -> Any:
            stream.write(b"PUB %s reply %d\r\n%s\r\n" % (subject, len(body), body))
            stream.flush()
            while not (line := next(stream)).startswith(b"MSG"):
                if line.startswith(b"PING"):
                    stream.write(b"PONG\r\n")
            response = json.loads(stream.read(int(line.split()[-1])))
            if "error" in response:
                raise SystemExit(f"NATS: {response['error']}")
            return response

        request(b"$JS.API.STREAM.CREATE.readings", b'{"name":"readings","subjects":["d.*"],"compression":"s2"}')
        # The rate does not matter: JetStream stores each message alone, and compresses a block when it is full.
        for number, (device, body) in enumerate(readings(bench, READINGS), start=1):
            if number % 1000:
                stream.write(b"PUB d.%s %d\r\n%s\r\n" % (device, len(body), body))
            else:
                request(b"d." + device, body)
        state = request(b"$JS.API.STREAM.INFO.readings", b"")["state"]
        *full, last = sorted((PEER_DATA / "nats").rglob("readings/msgs/*.blk"), key=lambda block: int(block.stem))
        wait_until("compressed blocks", lambda: all(block.read_bytes().startswith(b"cmp") for block in full))
        count = state["messages"] * (1 - last.stat().st_size / state["bytes"])
        bench.record("NATS with S2: bytes for a reading", sum(block.stat().st_size for block in full) / count)


def kafka_java() -> list[str]:
    """Returns the command that runs a program with Kafka's clients."""
    jars = subprocess.check_output([ROOT / "scripts/kafka-env.sh"], text=True).strip()
    return ["java", "-cp", jars, "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]


def kafka(bench: Bench) -> None:
    def size() -> int:
        return sum(segment.stat().st_size for segment in PEER_DATA.glob("kafka/n1/default-*/*.log"))

    java = [*kafka_java(), "-XX:TieredStopAtLevel=1"]
    with running("kafka.sh"):
        for name, batch_bytes, count in [("one record", 0, 1000), ("512 KiB", 512 << 10, READINGS)]:
            before = size()
            lines = b"".join(b"%s %s\n" % reading for reading in readings(bench, count))
            producer = [*java, str(PEERS / "KafkaZstd.java"), "127.0.0.1:19091", str(batch_bytes)]
            subprocess.run(producer, input=lines, check=True)
            bench.record(f"Kafka with zstd, batches of {name}: bytes for a reading", (size() - before) / count)
