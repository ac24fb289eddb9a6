"""A hub with a device in each partition, and the real clients that read it."""

import copy
import json
import queue
import re
import subprocess
import threading
import urllib.request
from concurrent.futures import Future

from confluent_kafka import Consumer, KafkaError, KafkaException
from dev_cluster import DevCluster
from kafka_readers.wire import PORT
from plain.harness import TIMEOUT, Hub, equal, until

TOPIC = "roost"
PARTITIONS = range(4)
# The device of each partition. A group of the same name has its coordinator there.
DEVICES = ["d", "a", "c", "e"]
PROTOCOLS = ["classic", "consumer"]
GROUPS = "/messages/events/kafkaGroups"


class KafkaHub(Hub):
    """`rest` and `as_owner` go to this hub, and `run` to the cluster."""

    advertised_port = PORT

    def __init__(self, binary, folder, first_address, nodes):
        DevCluster.__init__(self, binary, folder, "--first-address", first_address, "--nodes", str(nodes))
        self.create_devices()

    def create_devices(self):
        for device in DEVICES:
            self.rest("PUT", f"/devices/{device}", {})

    def create_hub(self, name, partitions=1):
        created = json.loads(self.run("hub", "create", name, "--partitions", partitions, "--json"))
        other = copy.copy(self)
        other.owner = created["connectionStrings"]["iothubowner"]
        other.create_devices()
        return other

    def as_owner(self, *arguments, **options):
        hub = ["--connection-string", self.owner, "--ca", self.ca, "--via", self.nodes[0]]
        return self.run(*arguments, *hub, **options)

    def policy(self, name, role, **members):
        """Creates a policy, and returns its connection string."""
        key = self.rest("PUT", f"/admin/policies/{name}", {"roles": [role], **members}, status=201)["primaryKey"]
        return f"{self.owner.split(';')[0]};SharedAccessKeyName={name};SharedAccessKey={key}"

    def send(self, body, device=DEVICES[0], node=0, headers=None):
        self.rest("POST", f"/devices/{device}/messages/events", body, node, 204, headers)

    def send_to_all(self, body):
        for device in DEVICES:
            self.send(body, device)

    def metric(self, name, *labels):
        """Returns the sum of the first node's series that have all of `labels`."""
        text = urllib.request.urlopen(f"http://{self.nodes[0]}:9600/metrics", timeout=TIMEOUT).read().decode()
        series = re.findall(rf"^{name}({{.*}})? (\S+)$", text, re.MULTILINE)
        return sum(float(value) for found, value in series if all(label in found for label in labels))

    def await_feed(self, text):
        path = f"/admin/events?category=Connections&last=1&text={text}"
        until(f"{text!r} in the feed", lambda: '"kafka"' in self.request("GET", path)[1])

    def client_settings(self):
        return {
            "bootstrap.servers": f"{self.nodes[0]}:{self.advertised_port}",
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": self.ca,
            "sasl.mechanism": "PLAIN",
            "sasl.username": "$ConnectionString",
            "sasl.password": self.owner,
            "reconnect.backoff.max.ms": 500,
        }

    def consumer(self, group, settings=None):
        defaults = {"group.id": group, "enable.auto.commit": False, "auto.offset.reset": "error", "check.crcs": True}
        return Consumer(self.client_settings() | defaults | (settings or {}))

    def kcat(self, *arguments, config=None, fails=False):
        settings = ["-F", config] if config else [f"-X{name}={value}" for name, value in self.client_settings().items()]
        command = ["kcat", *settings, "-Xfetch.wait.max.ms=50", *map(str, arguments)]
        done = subprocess.run(command, input=b"event\n", capture_output=True, timeout=TIMEOUT)
        assert (done.returncode != 0) == fails, f"kcat {arguments}: {done.stderr.decode()}"
        return done.stderr if fails else done.stdout

    def kcat_offsets(self, start, *options, topic=TOPIC):
        """Returns the offsets from `start` to the end of partition 0."""
        return list(map(int, self.kcat("-Ce", "-t", topic, "-p0", "-o", start, "-f", "%o ", *options).split()))


class Member:
    """A member of a group that polls in a thread. It commits when asked to, and fails instead of resetting."""

    def __init__(self, hub, group, protocol):
        settings = {"group.protocol": protocol, "client.id": f"{protocol}-client"}
        if protocol == "classic":
            settings["heartbeat.interval.ms"] = 200
        self.consumer = hub.consumer(group, settings)
        self.partitions, self.revocations, self.messages, self.errors = set(), 0, [], []
        self.commits, self.is_closing = queue.SimpleQueue(), False
        self.consumer.subscribe([TOPIC], on_assign=self.on_assign, on_revoke=self.on_revoke)
        self.thread = threading.Thread(target=self.poll, daemon=True)
        self.thread.start()

    def on_assign(self, _consumer, assigned):
        self.partitions = self.partitions | {each.partition for each in assigned}

    def on_revoke(self, _consumer, revoked):
        self.partitions = self.partitions - {each.partition for each in revoked}
        self.revocations += 1

    def poll(self):
        while not self.is_closing:
            if (message := self.consumer.poll(0.05)) is not None:
                (self.errors if message.error() else self.messages).append(message.error() or message)
            if not self.commits.empty():
                result = self.commits.get()
                try:
                    result.set_result([each.error for each in self.consumer.commit(asynchronous=False) if each.error])
                except KafkaException as error:
                    result.set_result([cause for cause in error.args if cause.code() != KafkaError._NO_OFFSET])
        self.consumer.close()

    def commit(self):
        """Returns the errors."""
        self.commits.put(result := Future())
        return result.result(TIMEOUT)

    def await_body(self, body):
        """Waits until `body` has arrived from each of the member's partitions."""

        def has_arrived():
            equal(self.errors, [])
            return {message.partition() for message in self.messages if message.value() == body} == self.partitions

        until(f"{body} in each partition", lambda: self.partitions and has_arrived())

    def offsets(self, partition):
        return [message.offset() for message in self.messages if message.partition() == partition]

    def close(self):
        self.is_closing = True
        self.thread.join(TIMEOUT)
        equal((self.thread.is_alive(), self.errors), (False, []))
