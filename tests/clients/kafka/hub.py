"""A hub of one node, the events that are sent to it, and what AMQP reads of them."""

import base64
import http.client
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import time
import urllib.request
from collections import namedtuple

from confluent_kafka import ConsumerGroupState, ConsumerGroupTopicPartitions
from confluent_kafka.admin import AdminClient
from dev_cluster import DevCluster, token
from paho.mqtt import publish

PARTITIONS = [0, 1, 2, 3]
DEVICES = [f"sensor-{number}" for number in range(16)]
LARGEST_EVENT = 4 << 20
TIMEOUT = 300

Event = namedtuple("Event", "partition offset time device properties body")


class Hub:
    def __init__(self, binary, address, folder, amqp_reader):
        self.cluster = DevCluster(binary, folder / "hub", "--nodes", "1", "--first-address", address)
        self.address, self.folder, self.run = address, folder, self.cluster.run
        manifest = json.loads((self.cluster.folder / "dev.json").read_text())
        self.event_hub, self.broker = manifest["event_hub"], f"{address}:{manifest['nodes'][0]['kafka']}"
        self.topic = self.event_hub.split("EntityPath=")[1]
        self.tls = ssl.create_default_context(cafile=self.cluster.ca)
        self.settings = {kind: self.run("kafka", "config", "--format", kind) for kind in ["librdkafka", "java"]}
        self.run("hub", "set", f"limits.max_message_bytes={LARGEST_EVENT}")
        self.run("import", "-", stdin="\n".join(json.dumps({"id": device}) for device in DEVICES))
        self.amqp_reader, self.bodies, self.events = amqp_reader, [], []

    def environment(self, group="", start=""):
        trust = dict.fromkeys(["SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS"], self.cluster.ca)
        access = {"KAFKA_BROKER": self.broker, "KAFKA_PASSWORD": self.event_hub}
        return {**os.environ, **trust, **access, "KAFKA_TOPIC": self.topic, "KAFKA_GROUP": group, "KAFKA_START": start}

    def token(self):
        return token(self.address, self.cluster.owner.split("SharedAccessKey=")[1], "iothubowner")

    def send_body(self, body):
        """Sends one event over MQTT, which allows larger ones than HTTPS."""
        device = DEVICES[0]
        auth = {"username": f"{self.address}/{device}/?api-version=2021-04-12", "password": self.token()}
        access = {"hostname": self.address, "port": 8883, "tls": self.tls, "client_id": device, "auth": auth}
        publish.single(f"devices/{device}/messages/events/", body, qos=1, **access)
        self.bodies.append(body)

    def send(self, devices=DEVICES, count=2):
        """Sends `count` events from each device, and returns their bodies, which are unique."""
        first = len(self.bodies)
        headers = {"Authorization": self.token(), "Content-Type": "application/vnd.microsoft.iothub.json"}
        connection = http.client.HTTPSConnection(self.address, timeout=TIMEOUT, context=self.tls)
        for device in devices:
            bodies = [f"event-{len(self.bodies) + number}" for number in range(count)]
            batch = [
                {"body": base64.b64encode(body.encode()).decode(), "properties": {"iothub-app-tag": body}}
                for body in bodies
            ]
            path = f"/devices/{device}/messages/events?api-version=2021-04-12"
            connection.request("POST", path, json.dumps(batch), headers)
            response = connection.getresponse()
            assert not (error := response.read()) and response.status == 204, error
            self.bodies += bodies
        connection.close()
        return self.bodies[first:]

    def read_amqp(self):
        """Adds the events that are new since the last call to `events`, and returns them."""
        ends = self.ends()
        starts = [str(ends.get(partition, 0)) for partition in PARTITIONS]
        unread = self.bodies[len(self.events) :]
        with subprocess.Popen([*self.amqp_reader, *starts], env=self.environment(), stdout=subprocess.PIPE) as reader:
            lines = [reader.stdout.readline() for _ in unread]
            reader.kill()
        events = [Event(*fields, properties or {}, body) for *fields, properties, body in map(json.loads, lines)]
        assert sorted(event.body for event in events) == sorted(unread)
        self.events += events
        return events

    def ends(self):
        """Returns the offset after the last of `events` in each partition."""
        return {event.partition: event.offset + 1 for event in self.events}

    def count_fetches(self, seconds):
        def total():
            with urllib.request.urlopen(f"http://{self.address}:9600/metrics", timeout=TIMEOUT) as response:
                return int(re.search(rb'roost_kafka_requests_total{.*api="Fetch".*} (\d+)', response.read())[1])

        before = total()
        time.sleep(seconds)
        return total() - before

    def restore(self, *backup_options):
        """Replaces the hub with its backup, which leaves a gap at the end of every partition."""
        backup, config = self.folder / "hub.backup", self.cluster.folder / "node-1.toml"
        self.run("backup", backup, *backup_options)
        self.cluster.kill(0, signal.SIGTERM)
        shutil.rmtree(self.cluster.folder / "node-1")
        self.run("restore", backup, "--config", config)
        self.cluster.start(0)
        self.cluster.await_ready(0)


class Group:
    """A consumer group, as Kafka's admin interface shows it."""

    def __init__(self, hub, name):
        self.admin = AdminClient(dict(re.findall(r"(?m)^([\w.]+)=(.*)", hub.settings["librdkafka"]), log_level=4))
        self.name = name

    def commits(self):
        response = self.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(self.name)])[self.name]
        return {one.partition: one.offset for one in response.result().topic_partitions}

    def describe(self):
        return self.admin.describe_consumer_groups([self.name])[self.name].result()

    def is_balanced(self, members):
        group = self.describe()
        shares = [[one.partition for one in member.assignment.topic_partitions] for member in group.members]
        is_stable = group.state == ConsumerGroupState.STABLE and len(shares) == members
        return is_stable and sorted(sum(shares, [])) == PARTITIONS and all(shares)
