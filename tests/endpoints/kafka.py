"""Routes messages to three brokers of Apache Kafka while they throttle, stall, grow, die and lose the controller.

    python3 tests/endpoints/kafka.py ROOST [PART…]

Kafka's own consumer must then find each message once, in its device's order, and in the partition that Java's producer
chooses for its key. It needs a JDK and Maven. KAFKA_VERSION chooses another release of Kafka.
"""

import argparse
import base64
import http.client
import json
import math
import ssl
import sys
import tempfile
import threading
import time
import traceback
from collections import Counter
from contextlib import contextmanager
from itertools import groupby
from pathlib import Path

sys.dont_write_bytecode = True
sys.path[:0] = [str(Path(__file__).resolve().parents[2] / folder) for folder in ("chaos/targets", "tests/tests/python")]
from dev_cluster import DevCluster, token  # noqa: E402
from kafka_relay import RelayedKafka  # noqa: E402
from server import PASSWORD, USER, WRONG  # noqa: E402

DEVICES = [f"pump-{number}" for number in range(12)]
STALL_SECONDS = 20
HANG_SECONDS = 120


def until(what, condition):
    deadline = time.monotonic() + HANG_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"still waiting until {what}"
        time.sleep(0.2)


class Hub(DevCluster):
    """One node, so that no failover of the hub excuses a duplicate."""

    def __init__(self, binary, folder, address):
        super().__init__(binary, folder, "--nodes", "1", "--partitions", "4", "--first-address", address)
        self.address = address
        self.trust = ssl.create_default_context(cafile=self.ca)
        owner = dict(field.split("=", 1) for field in self.owner.split(";"))
        self.token = token(owner["HostName"], owner["SharedAccessKey"], "iothubowner", seconds=86_400)
        for device in DEVICES:
            self.call("PUT", f"/devices/{device}", {"deviceId": device})

    def call(self, method, path, body=None, content_type="application/json"):
        connection = http.client.HTTPSConnection(self.address, context=self.trust, timeout=HANG_SECONDS)
        headers = {"Authorization": self.token, "Content-Type": content_type}
        connection.request(method, f"{path}?api-version=2021-04-12", body and json.dumps(body), headers)
        response = connection.getresponse()
        content = response.read()
        connection.close()
        assert response.status < 300, f"{method} {path}: {response.status} {content}"
        return content and json.loads(content)

    def route_to(self, endpoint):
        """Replaces the routing by one route, of all telemetry from now on."""
        routes = [{"name": "all", "endpointNames": [endpoint["name"]]}]
        self.call("PUT", "/admin/routing", {"endpoints": {"kafka": [endpoint]}, "routes": routes})

    def health(self):
        return self.call("GET", "/admin/routing/health")["value"][0]

    def total(self, field):
        return sum(partition[field] for partition in self.health()["partitions"])


class Route:
    """A new topic, a route to it, and the numbered messages that the hub has accepted for it."""

    def __init__(self, hub, kafka, topic, partitions=3, topic_settings="", **changes):
        self.hub, self.kafka, self.topic = hub, kafka, topic
        self.sent = Counter()
        self.too_large = set()
        kafka.topic(f"{topic} {partitions} {topic_settings}".strip())
        hub.route_to(kafka.endpoint() | {"name": topic, "topic": topic} | changes)

    def send(self, device, sizes):
        """Sends one batch, with a message of about each size."""
        numbered = enumerate(sizes, self.sent[device])
        bodies = [json.dumps({"n": number, "text": "x" * size}).encode() for number, size in numbered]
        batch = [{"body": base64.b64encode(body).decode(), "base64Encoded": True} for body in bodies]
        self.hub.call("POST", f"/devices/{device}/messages/events", batch, "application/vnd.microsoft.iothub.json")
        self.sent[device] += len(sizes)

    def send_from_all(self, count=5, size=100):
        for device in DEVICES:
            self.send(device, [size] * count)

    @contextmanager
    def traffic(self):
        """All devices keep sending while the block runs, and a little before it."""
        done, errors = threading.Event(), []

        def send():
            try:
                while not done.wait(0.25):
                    self.send_from_all()
            except Exception as error:
                errors.append(error)

        thread = threading.Thread(target=send)
        thread.start()
        try:
            self.until_flowing()
            yield
            self.until_flowing()
        finally:
            done.set()
            thread.join()
        assert not errors, errors

    def until_flowing(self):
        """Waits until each partition of the hub has delivered all that it had, and more."""
        ends = [one["nextSequenceNumber"] + one["backlog"] for one in self.hub.health()["partitions"]]

        def has_passed():
            partitions = self.hub.health()["partitions"]
            return all(one["nextSequenceNumber"] > end for one, end in zip(partitions, ends, strict=True))

        until("messages flow", has_passed)

    def until_delivered(self):
        until("the backlog is empty", lambda: self.hub.total("backlog") == 0)

    def leader(self):
        return str(self.kafka.tool(f"leaders {self.topic}")[0])

    def verify(self, *partition_counts):
        """Compares the topic with what was sent. The topic has had these numbers of partitions, in this order."""
        self.until_delivered()
        records = [one for one in self.kafka.read(self.topic) if one["device"] != "java"]
        found = [(one["device"], one["partition"], json.loads(one["body"])["n"]) for one in records]
        counts = Counter((device, number) for device, _, number in found)
        expected = {(device, n) for device, count in self.sent.items() for n in range(count)} - self.too_large
        missing, repeated = len(expected - set(counts)), len(found) - len(counts)
        assert not missing and not repeated, f"of {len(expected)} messages, {missing} are missing, {repeated} repeated"
        assert set(counts) == expected
        for device in self.sent:
            chosen = [self.kafka.tool(f"choose {device} {count}") for count in partition_counts]
            chosen = [partition for partition, _ in groupby(chosen)]
            own = [(partition, number) for key, partition, number in found if key == device]
            assert {partition for partition, _ in own} == set(chosen), f"{device} belongs in the partitions {chosen}"
            numbers = [number for wanted in chosen for partition, number in own if partition == wanted]
            assert numbers == sorted(numbers), f"the messages of {device} are out of order"
        assert self.hub.total("setAsideCount") == len(self.too_large)
        print(f"  {len(found)} messages arrived once and in order")


def mistakes(hub, kafka):
    """`roost endpoint test` names each mistake, and sends nothing unless it is asked to."""
    kafka.topic("tested 3")
    kafka.tool("topic unwritable 3")
    kafka.tool(f"allow {USER} absent")
    kafka.tool(f"user stranger {PASSWORD}")
    right = kafka.endpoint() | {"name": "tested", "topic": "tested"}
    no_login = {"username": None, "password": None, "mechanism": None}
    plaintext = {"url": kafka.url().replace("kafkas", "kafka"), "caCertificate": None}
    for change, step, words in [
        ({"url": f"kafkas://{kafka.host}:{kafka.port}"}, "address", "--url"),
        ({"url": kafka.url("MISADVERTISED")}, "address", "advertised.listeners"),
        ({"caCertificate": None}, "tls", "--ca-certificate"),
        ({"url": kafka.url("MUTUAL")} | no_login, "tls", "--client-certificate"),
        (plaintext, None, "kafkas://"),
        (no_login, None, "username"),
        ({"password": WRONG}, "login", "--password"),
        ({"mechanism": "PLAIN"}, "login", "--mechanism"),
        ({"topic": "absent"}, "target", "--topic"),
        ({"topic": "unwritable"}, "right", "Write"),
        ({"username": "stranger"}, "right", "Write"),
    ]:
        hub.route_to(right | change)
        done = hub.command("endpoint", "test", "tested", "--json")
        print(f"  {done.stderr.strip()}")
        assert done.returncode == 1 and words in done.stderr, change
        failed = [check["step"] for check in json.loads(done.stdout)["checks"] if check["outcome"] == "failed"]
        assert step in (None, failed[0]), failed
    hub.route_to(right)
    for options, count in [([], 0), (["--send"], 1)]:
        done = hub.command("endpoint", "test", "tested", *options)
        assert done.returncode == 0, done.stdout + done.stderr
        assert len(kafka.read("tested")) == count
    print(done.stdout)


def rights(hub, kafka):
    """Messages wait while the right to write is withdrawn."""
    route = Route(hub, kafka, "rights")
    with route.traffic():
        kafka.tool(f"revoke {USER} rights")
        until("the hub is refused", lambda: hub.health()["lastKnownError"] == "Unauthorized")
        kafka.tool(f"allow {USER} rights")
    route.verify(3)


def sizes(hub, kafka):
    """A message above the topic's limit becomes a dead letter, and delays no other."""
    route = Route(hub, kafka, "sizes", topic_settings="max.message.bytes=20000")
    route.send(DEVICES[0], [1000] * 40 + [30_000] + [1000] * 59)
    route.too_large.add((DEVICES[0], 40))
    route.verify(3)


def quota(hub, kafka):
    """A quota delays responses for longer than a dead broker is waited for."""
    kafka.tool(f"user slow {PASSWORD}")
    kafka.tool("allow slow quota")
    kafka.tool("quota slow 10000")
    # Each broker enforces the quota by itself, so one partition reaches it soonest.
    route = Route(hub, kafka, "quota", partitions=1, username="slow")
    route.send_from_all(count=35, size=1000)
    route.verify(1)
    assert hub.health()["lastKnownError"] in (None, "Throttled"), hub.health()


def partitions(hub, kafka):
    """Partitions that are added to the topic get their keys."""
    route = Route(hub, kafka, "growing")
    chosen = {device: kafka.tool(f"choose {device} 6") for device in DEVICES}
    assert max(chosen.values()) >= 3

    def all_have_moved():
        return set(chosen.items()) <= {(one["device"], one["partition"]) for one in kafka.read("growing")}

    with route.traffic():
        kafka.tool("partitions growing 6")
        until("the new partitions get messages", all_have_moved)
    route.verify(3, 6)


def stall(hub, kafka):
    """First a leader stalls, and is replaced. Then all brokers stall."""
    route = Route(hub, kafka, "stall")
    with route.traffic():
        for broker in [route.leader(), ""]:
            kafka.freeze(broker)
            time.sleep(STALL_SECONDS)
            kafka.thaw(broker)
            route.until_flowing()
            kafka.until_in_sync("stall")
    route.verify(3)


def kills(hub, kafka):
    """The leader of a partition is killed, and then its successor."""
    route = Route(hub, kafka, "kills")
    with route.traffic():
        for _ in range(2):
            leader = route.leader()
            kafka.down(leader)
            try:
                route.until_flowing()
            finally:
                kafka.up(leader)
            kafka.until_in_sync("kills")
    route.verify(3)


def isolation(hub, kafka):
    """A leader, the only broker in the URL, loses the controller. The route moves on no later than Java's producer."""
    route = Route(hub, kafka, "isolation", partitions=1, topic_settings="message.timestamp.type=LogAppendTime")
    kafka.topic("strict 1 min.insync.replicas=3")
    leader = int(route.leader())
    endpoint = kafka.endpoint() | {"name": "isolation", "url": f"kafkas://{kafka.address(leader, 'SCRAM')}"}
    hub.route_to(endpoint | {"topic": "isolation"})
    kafka.tool(f"produce isolation {kafka.address(leader, 'INTERNAL')}")
    until("Java's producer sends", lambda: kafka.tool("produced isolation"))
    observer = kafka.address(leader % 3 + 1, "INTERNAL")
    try:
        with route.traffic():
            kafka.cut_off = leader
            kafka.wait_for(lambda: kafka.tool(f"brokers {observer}") == 2)
            elected_at = time.time()
        # Java's producer asks a random broker after each timeout, so it may take any time.
        while kafka.tool("produced isolation") < elected_at * 1000 and time.time() < elected_at + HANG_SECONDS:
            time.sleep(0.2)
        kafka.stop_tool()
        route.verify(1)
        compare_with_java(kafka.read("isolation"))
        check_new_endpoints(hub, kafka, endpoint)
    finally:
        kafka.cut_off = None
        kafka.until_in_sync("isolation")


def compare_with_java(records):
    """Compares how long after the former leader's last record each sender has reached the new leader."""
    former_epoch = records[0]["leaderEpoch"]
    end = max(one["timestamp"] for one in records if one["leaderEpoch"] == former_epoch)
    later = [one for one in records if one["leaderEpoch"] > former_epoch]
    delays = {one["device"]: (one["timestamp"] - end) / 1000 for one in reversed(later)}
    slowest, java = max(delays[device] for device in DEVICES), delays.get("java", math.inf)
    print(f"  all devices reached the new leader after {slowest:.1f} s, and Java's producer after {java:.1f} s")
    assert slowest <= java


def check_new_endpoints(hub, kafka, endpoint):
    """Tests endpoints whose URL has only the broker that is cut off."""
    for topic in ("recent", "absent"):
        kafka.tool(f"allow {USER} {topic}")
    kafka.tool(f"allow {USER} strict DESCRIBE_CONFIGS")
    kafka.tool("topic recent 1")
    kafka.wait_for(lambda: kafka.tool("in-sync recent") == 2)
    for topic, status, words in [
        ("isolation", 0, "has outdated metadata"),
        ("recent", 0, "accepted the test message"),
        ("strict", 1, "min.insync.replicas is 3"),
        ("absent", 1, "does not exist"),
    ]:
        hub.route_to(endpoint | {"topic": topic})
        done = hub.command("endpoint", "test", endpoint["name"], "--send")
        print(done.stdout)
        assert done.returncode == status and words in done.stdout, topic


PARTS = {part.__name__: part for part in [mistakes, rights, sizes, quota, partitions, stall, kills, isolation]}


def run(hub, kafka, names):
    """Runs each part, also after a failure. Returns the names of those that failed."""
    failed = []
    for name in names:
        print(f"{name}: {PARTS[name].__doc__}", flush=True)
        try:
            PARTS[name](hub, kafka)
        except (AssertionError, RuntimeError):
            traceback.print_exc()
            print(f"  the last error of the endpoint: {hub.health()['lastKnownErrorReason']}", flush=True)
            failed.append(name)
    return failed


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("roost", type=Path, help="the binary to test")
    parser.add_argument("parts", nargs="*", metavar="part", help=f"{', '.join(PARTS)}; by default all")
    parser.add_argument("--address", default="127.0.28.1", help="the loopback address of the hub and the brokers")
    arguments = parser.parse_intermixed_args()
    if unknown := set(arguments.parts) - set(PARTS):
        parser.error(f"there is no part {unknown.pop()}")
    with tempfile.TemporaryDirectory(prefix="roost-kafka-") as folder:
        hub = Hub(arguments.roost.resolve(), Path(folder) / "hub", arguments.address)
        kafka = RelayedKafka(Path(folder), arguments.address, hub.folder)
        try:
            kafka.begin()
            failed = run(hub, kafka, arguments.parts or PARTS)
        finally:
            kafka.kill()
            hub.close()
    if failed:
        sys.exit(f"failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
