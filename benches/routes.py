#!/usr/bin/env python3
"""Measures routes: how fast a stored stream reaches an endpoint, beside a plain consumer, and what a route costs ingest."""

import argparse
import base64
import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE / "side_by_side"), str(HERE.parent / "chaos/targets")]
import apache_kafka  # noqa: E402
import brokers  # noqa: E402
import databases  # noqa: E402
import files  # noqa: E402
from azure.eventhub import EventHubConsumerClient  # noqa: E402
from confluent_kafka import Producer  # noqa: E402
from measure import Throughput, paced, throughput  # noqa: E402
from processes import cpu_seconds  # noqa: E402
from server import Missing  # noqa: E402
from systems import Roost  # noqa: E402

MESSAGE_BYTES = 256
# The plain consumer is slow, and is timed for this long.
CONSUMER_SECONDS = 10


class UnreadKafka(brokers.Kafka):
    scheme = "kafka"

    def prepare(self):
        """No consumer takes processor time from the measurement."""

    def endpoint(self):
        return super().endpoint() | {"maxMessageSizeInBytes": None}


class ThreeBrokers(apache_kafka.ApacheKafka):
    # Only the optimizing compiler, which the tests turn off, uses the processor's instructions for TLS.
    java_options = ("-Xms512m", "-Xmx512m", "-XX:+UseSerialGC")
    topic_settings = ()


TARGETS = {"folder, JSON lines": files.Folder, "Kafka (mock cluster)": UnreadKafka, "PostgreSQL, TLS": databases.Postgres}


def plain_writer(target):
    """A function that stores a batch of the Event Hubs client in the target, and returns when it is there."""

    def line(event) -> str:
        device = event.system_properties[b"iothub-connection-device-id"].decode()
        return json.dumps({"device": device, "sequence": event.sequence_number, "body": base64.b64encode(b"".join(event.body)).decode()})

    if isinstance(target, brokers.Kafka):
        producer = Producer({"bootstrap.servers": ",".join(target.brokers), "enable.idempotence": True})
        return lambda events: ([producer.produce("events", line(event)) for event in events], producer.flush())
    if isinstance(target, databases.Postgres):
        target.sql("CREATE TABLE plain (line text)")
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        psql, turn = subprocess.Popen([target.tool("psql"), "-X", target.url()], **pipes), threading.Lock()

        def copy(events):
            rows = "".join(line(event).replace("\\", "\\\\") + "\n" for event in events)
            with turn:
                print(f"COPY plain FROM STDIN;\n{rows}\\.", file=psql.stdin, flush=True)
                psql.stdout.readline()

        return copy

    def write(events):
        with tempfile.NamedTemporaryFile("w", dir=target.folder, delete=False) as file:
            file.writelines(line(event) + "\n" for event in events)
            file.flush()
            os.fsync(file.fileno())

    return write


class Bench:
    def __init__(self, binaries: Path):
        self.hub, self.generator = Roost(binaries / "roost"), binaries / "roost-load"
        os.environ["ROOST_DATA"] = str(self.hub.folder)

    def roost(self, *words, document=None) -> str:
        return subprocess.check_output([self.hub.binary, *words], input=json.dumps(document), text=True)

    def route_to(self, target, **more) -> None:
        """Replaces the routing by one route that matches everything; by none without a target."""
        document = {}
        if target:
            endpoint = target.endpoint() | {"name": "e"} | more
            document = {"endpoints": {target.kind: [endpoint]}, "routes": [{"name": "r", "endpointNames": ["e"]}]}
        self.roost("route", "import", "-", document=document)

    def until_delivered(self) -> int:
        """Gives the number of events in the stream."""
        while True:
            (health,) = json.loads(self.roost("endpoint", "list", "--json"))
            if health["healthStatus"] not in ("unknown", "healthy"):
                raise SystemExit(health["lastKnownErrorReason"] or health)
            if not any(worker["backlog"] for worker in health["partitions"]):
                return sum(worker["nextSequenceNumber"] for worker in health["partitions"])
            time.sleep(0.1)

    def routed_per_second(self, target) -> float:
        begin = time.monotonic()
        self.route_to(target, startAt="earliest")
        rate = self.until_delivered() / (time.monotonic() - begin)
        self.route_to(None)
        return rate

    def consumed_per_second(self, target) -> float:
        found, write, done = json.loads(self.hub.file.read_text()), plain_writer(target), []
        owner = found["connection_strings"]["iothubowner"].split(";", 1)[1]
        address = f"Endpoint=sb://{found['nodes'][0]['address']}/;{owner};EntityPath=roost"
        client = EventHubConsumerClient.from_connection_string(address, "$Default", connection_verify=found["ca"])

        def on_batch(_, events):
            write(events)
            done.append((time.monotonic(), len(events)))

        options = {"starting_position": "-1", "max_batch_size": 1000, "prefetch": 2000}
        threading.Thread(target=client.receive_batch, args=[on_batch], kwargs=options, daemon=True).start()
        time.sleep(CONSUMER_SECONDS)
        (begin, _), *timed = list(done)
        client.close()
        return sum(count for _, count in timed) / (timed[-1][0] - begin)

    def ingest(self, window: int, seconds: float) -> Throughput:
        return throughput(self.generator, self.hub, 50, window, seconds, MESSAGE_BYTES)

    def ingest_ratio(self, target, window: int, rounds: int) -> str:
        """In each round first without a route, then with it; in every other one the other way round."""
        ratios, costs = [], []
        for number in range(rounds):
            runs = {}
            for routed in [False, True][:: 1 if number % 2 else -1]:
                self.route_to(target if routed else None)
                runs[routed] = self.ingest(window, 3)
                if routed:
                    self.until_delivered()
            ratios.append(runs[True].acked_per_second / runs[False].acked_per_second)
            costs.append(runs[False].cpu_seconds_per_million / runs[True].cpu_seconds_per_million)
        self.route_to(None)
        return f"{median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}) | {median(costs):.2f}"

    def seconds_to_catch_up(self) -> float:
        begin = time.monotonic()
        self.until_delivered()
        return time.monotonic() - begin

    def keep_up(self, target: ThreeBrokers, rounds: int, seconds: float) -> None:
        """Compares a route's rate under full load with the rate of ingest without a route, then offers half of that."""
        print("\n| three Kafka brokers | accepted without a route | delivered by the route | ratio | brokers' share of CPU | delay at half the rate |")
        print("| --- | ---: | ---: | ---: | ---: | ---: |")
        servers = [self.hub.pids(), [broker.pid for broker in target.brokers.values()]]
        # The first load warms up the brokers' JVMs.
        self.route_to(target)
        self.ingest(16, 2 * seconds)
        self.until_delivered()
        for number in range(1, rounds + 1):
            self.route_to(None)
            accepted = self.ingest(16, seconds).acked_per_second
            self.route_to(target)
            before = [cpu_seconds(pids) for pids in servers]
            # Messages that still wait when the load ends lengthen the time.
            delivered = self.ingest(16, seconds).acked_per_second * seconds / (seconds + self.seconds_to_catch_up())
            nodes, kafka = (cpu_seconds(pids) - used for pids, used in zip(servers, before))
            half = paced(self.generator, self.hub, 50, 16, int(accepted / 2), seconds, MESSAGE_BYTES)
            delay = f"{self.seconds_to_catch_up():.1f} s at {half.acked_per_second:,.0f}"
            print(f"| round {number} | {accepted:,.0f} | {delivered:,.0f} | {delivered / accepted:.2f} | {kafka / (nodes + kafka):.0%} | {delay} |", flush=True)
        self.route_to(None)

    def measure(self, targets: dict, rounds: int) -> None:
        self.ingest(16, 8)
        print("| messages a second into | a route | a plain consumer in Python | × |\n| --- | ---: | ---: | ---: |")
        for name, target in targets.items():
            routed, consumed = self.routed_per_second(target), self.consumed_per_second(target)
            print(f"| {name} | {routed:,.0f} | {consumed:,.0f} | {routed / consumed:.1f} |", flush=True)
        print("\n| ingest with a route, against none | 50 × 1 | by the nodes' CPU time | 50 × 16 | by the nodes' CPU time |")
        print("| --- | ---: | ---: | ---: | ---: |")
        for name, target in targets.items():
            print(f"| {name} | {self.ingest_ratio(target, 1, rounds)} | {self.ingest_ratio(target, 16, rounds)} |", flush=True)


@contextmanager
def running(kind: type, hub: Roost) -> Iterator:
    target = kind(Path(tempfile.mkdtemp(prefix="roost-bench-")), hub.first_address, hub.folder)
    try:
        target.begin()
        yield target
    finally:
        target.kill()
        shutil.rmtree(target.folder)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="folder with roost and roost-load")
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--part", choices=["kinds", "kafka"], help="this part instead of both")
    parser.add_argument("--seconds", type=float, default=5, help="of each load in the part kafka")
    parser.add_argument("--first-address", default=Roost.first_address)
    arguments = parser.parse_args()
    bench = Bench(arguments.binaries)
    bench.hub.first_address = arguments.first_address
    bench.hub.start()
    try:
        if arguments.part != "kafka":
            with ExitStack() as stack:
                targets = {name: stack.enter_context(running(kind, bench.hub)) for name, kind in TARGETS.items()}
                bench.measure(targets, arguments.rounds)
        if arguments.part != "kinds":
            with running(ThreeBrokers, bench.hub) as kafka:
                bench.keep_up(kafka, arguments.rounds, arguments.seconds)
    except Missing as missing:
        raise SystemExit(f"please install {missing}") from None
    finally:
        bench.hub.stop()
        shutil.rmtree(bench.hub.folder)


if __name__ == "__main__":
    main()
