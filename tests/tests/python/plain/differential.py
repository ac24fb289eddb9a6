"""The same random traffic at the hub and at mosquitto. The variable PLAIN_SEEDS lists other seeds.

As a program, this runs the PORTABLE stories against mosquitto alone, to check what they expect.
Arguments: a folder, an address, and optionally names of stories.
"""

import os
import random
import sys
from collections import defaultdict
from pathlib import Path

import ordering
import programs
import standard
from harness import mosquitto, run_stories
from wire import Wire

CONFIG = "set_tcp_nodelay true\n"
TOPICS = [f"{first}{rest}" for first in ["a", "b", ""] for rest in ["", "/x", "/v/w"]]
FILTERS = ["#", "+", "+/x", "a/#", "+/v/w", "a/x"]


class Mosquitto:
    """Takes a hub's place in a story. It accepts every login, and all three nodes are the same process."""

    ca = None
    port = 18832

    def __init__(self, folder, address):
        self.folder = Path(folder)
        self.nodes = [address] * 3
        self.passwords = defaultdict(lambda: "unchecked")

    def device(self, name, *_, **_fields):
        return name

    profile = queue_device = device


class Subscriber:
    def __init__(self, number):
        self.number = number
        self.version = 5 if number % 2 else 3
        self.is_persistent = number < 4
        self.wire = None
        self.presences = []
        # Messages by publisher and subscription. There is no order between these lists.
        self.live = defaultdict(list)
        self.retained = []
        self.repeatable = set()

    def record(self, message):
        entry = (message.topic, message.payload, message.qos, message.subscriptions)
        if message.retain:
            if not (message.dup and message.qos == 1 and entry in self.retained):
                self.retained.append(entry)
        elif message.payload and entry not in self.repeatable:
            self.live[message.payload.partition(":")[0], message.subscriptions].append(entry)


class Traffic:
    """Every step ends before the next begins, so that the result depends on the seed alone."""

    def __init__(self, broker, seed):
        self.broker = broker
        self.random = random.Random(seed)
        self.root = f"random-{seed}"
        self.count = 0
        self.users = [broker.device(f"{self.root}-{number}", "unrestricted") for number in range(3)]
        self.wills = {}
        self.publishers = [self.connect_publisher(number) for number in range(3)]
        self.subscribers = [Subscriber(number) for number in range(6)]

    def message(self, number):
        self.count += 1
        topic = f"{self.root}/{self.random.choice(TOPICS)}"
        return topic, f"{number}:{self.count}", self.random.randrange(3), self.random.random() < 0.3

    def connect_publisher(self, number):
        self.wills[number] = (*self.message(number), {})
        version = self.random.choice([3, 5])
        return Wire(self.broker, self.users[number], self.random.randrange(3), version=version, will=self.wills[number])

    def publish(self, number):
        topic, payload, qos, retain = self.message(number)
        self.publishers[number].publish(topic, "" if retain and self.random.random() < 0.2 else payload, qos, retain)
        if qos == 0:
            self.publishers[number].publish(f"{self.root}-flush", "")

    def reconnect_publisher(self, number):
        if self.random.random() < 0.3:
            self.publishers[number].close()
        else:
            topic, payload, *_ = self.wills[number]
            watcher = Wire(self.broker, self.users[number]).subscribe(topic)
            self.publishers[number].drop()
            watcher.payloads_before(payload)
            watcher.close()
        self.publishers[number] = self.connect_publisher(number)

    def drain(self, subscriber):
        """Receives all that has been published so far."""
        self.count += 1
        markers = {f"marker {self.count} {number}": wire for number, wire in enumerate(self.publishers)}
        for marker, publisher in markers.items():
            publisher.publish(f"{self.root}-marker/{subscriber.number}", marker)
        while markers:
            message = subscriber.wire.next()
            if message.payload.startswith("marker"):
                markers.pop(message.payload, None)
            else:
                subscriber.record(message)
        subscriber.wire.ping()

    def connect(self, subscriber):
        subscriber.wire = Wire(
            self.broker,
            self.users[subscriber.number % 3],
            self.random.randrange(3),
            version=subscriber.version,
            session=f"{self.root}-{subscriber.number}" if subscriber.is_persistent else "",
            clean=subscriber.version == 5 and self.random.random() < 0.2,
        )
        subscriber.presences.append(subscriber.wire.present)
        if not subscriber.wire.present:
            subscriber.wire.subscribe(f"{self.root}-marker/{subscriber.number}")
            self.subscribe(subscriber)
            self.subscribe(subscriber)

    def subscribe(self, subscriber):
        index = self.random.randrange(len(FILTERS))
        # With 3.1.1, mosquitto uses the QoS of the first filter that matches, and the standard the highest.
        qos = self.random.randrange(3) if subscriber.version == 5 else 2 - subscriber.number // 2
        subscriber.wire.subscribe(f"{self.root}/{FILTERS[index]}", qos=qos, SubscriptionIdentifier=index + 1)
        self.drain(subscriber)

    def unsubscribe(self, subscriber):
        subscriber.wire.unsubscribe(f"{self.root}/{self.random.choice(FILTERS)}")

    def disconnect(self, subscriber):
        subscriber.wire.close()
        subscriber.wire = None
        # QoS 1 is at least once: the next connection may get these again.
        subscriber.repeatable = {entry for entries in subscriber.live.values() for entry in entries if entry[2] == 1}

    def run(self, steps):
        for subscriber in self.subscribers:
            self.connect(subscriber)
        for _ in range(steps):
            draw = self.random.random()
            subscriber = self.random.choice(self.subscribers)
            if draw < 0.65:
                self.publish(self.random.randrange(3))
            elif draw < 0.72:
                self.reconnect_publisher(self.random.randrange(3))
            elif subscriber.wire:
                self.drain(subscriber)
                self.random.choice([self.subscribe, self.unsubscribe, self.disconnect, self.disconnect])(subscriber)
            else:
                self.connect(subscriber)
        results = {}
        for subscriber in self.subscribers:
            if not subscriber.wire:
                self.connect(subscriber)
            self.drain(subscriber)
            seen = {**subscriber.live, "retained": sorted(subscriber.retained), "present": subscriber.presences}
            results |= {(subscriber.number, key): value for key, value in seen.items()}
        return results


def sessions_wills_and_every_qos_give_the_same_messages_as_at_mosquitto(hub):
    reference = Mosquitto(hub.folder, hub.nodes[0])
    for seed in map(int, os.environ.get("PLAIN_SEEDS", "2").split()):
        with mosquitto(reference, reference.port, CONFIG):
            expected = Traffic(reference, seed).run(150)
        found = Traffic(hub, seed).run(150)
        for key in expected | found:
            assert found.get(key) == expected.get(key), (
                f"seed {seed}, subscriber and source {key}\nhub:       {found.get(key)}\nmosquitto: {expected.get(key)}"
            )


STORIES = [sessions_wills_and_every_qos_give_the_same_messages_as_at_mosquitto]

if __name__ == "__main__":
    broker = Mosquitto(*sys.argv[1:3])
    broker.folder.mkdir(parents=True, exist_ok=True)
    with mosquitto(broker, broker.port, CONFIG):
        run_stories(broker, ordering.PORTABLE + programs.PORTABLE + standard.PORTABLE, [], sys.argv[3:])
