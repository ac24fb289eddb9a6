"""Subscribers, wills and retained messages while nodes are killed."""

import functools
import signal
import threading
from collections import defaultdict

import outages
from harness import TIMEOUT, equal, main, until

PUBLISHERS = 6


class Load:
    """Publishers at the first node, which count upwards until they are stopped."""

    def __init__(self, hub, prefix):
        self.prefix, self.stopping, self.counts = prefix, threading.Event(), [0] * PUBLISHERS
        self.clients = [hub.client(hub.device(f"{prefix}-{number}", "backend")) for number in range(PUBLISHERS)]
        self.threads = [threading.Thread(target=self.run, args=[number], daemon=True) for number in range(PUBLISHERS)]

    def start(self):
        for thread in self.threads:
            thread.start()

    def run(self, number):
        while not self.stopping.wait(0.02):
            self.clients[number].publish(f"{self.prefix}/{number}", str(self.counts[number]))
            self.counts[number] += 1

    def advance(self):
        before = list(self.counts)
        until("progress", lambda: all(now > then + 10 for now, then in zip(self.counts, before, strict=True)))

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join(TIMEOUT)
        return {f"{self.prefix}/{number}": list(range(count)) for number, count in enumerate(self.counts)}


def received(*clients):
    got = defaultdict(list)
    for client in clients:
        for message in list(client.messages.queue):
            got[message.topic].append(int(message.payload))
    return dict(got)


def without_repeats(*clients):
    return {topic: sorted(set(numbers)) for topic, numbers in received(*clients).items()}


def advance(stories):
    for story in stories:
        next(story, None)


def alone(outage):
    """Gives a story of `outages` a killed node of its own."""

    @functools.wraps(outage)
    def run(hub):
        story = outage(hub, 1)
        next(story)
        hub.kill(1)
        hub.await_ready(0)
        next(story)
        hub.start(1)
        hub.await_ready(1)
        next(story, None)

    return run


def subscribers_miss_nothing_when_nodes_are_killed(hub):
    app, load = hub.device("app", "backend"), Load(hub, "load")
    connected, stream = hub.client(app), hub.client(app, node=1, client_id="stream", clean=False, expiry=3600)
    members = [hub.client(app, node=node) for node in (0, 1)]
    for client in (connected, stream):
        client.subscribe("load/#")
    for member in members:
        member.subscribe("$share/g/load/#")
    lamp = hub.client(hub.device("lamp", "tasmota"), node=1, will=("tele/lamp/LWT", "Offline", 1, True))
    lamp.publish("tele/lamp/LWT", "Online", retain=True)
    stories = {1: [story(hub, 1) for story in outages.STORIES]}
    stories[2] = [outages.qos_2_is_exactly_once_when_a_node_dies(hub, 2)]
    advance(stories[1] + stories[2])
    load.start()
    until("work for the second member", lambda: received(members[1]))
    for node in (1, 2):
        hub.kill(node)
        load.advance()
        advance(stories[node])
        hub.start(node)
        hub.await_ready(node)
        load.advance()
    resumed = hub.client(app, node=2, client_id="stream", clean=False, expiry=3600)
    assert resumed.present
    expected = load.stop()

    until("all messages at the connected subscriber", lambda: without_repeats(connected) == expected)
    equal(received(connected), expected)
    until("all messages in the kept session", lambda: without_repeats(stream, resumed) == expected)
    until("all messages in the shared subscription", lambda: without_repeats(*members) == expected)
    until("the will of the killed node's device", lambda: "Offline" in hub.run("retained", "list", "tele/lamp/LWT"))
    advance(stories[1] + stories[2])


def a_stopping_node_says_so_and_publishes_the_wills(hub):
    app = hub.client(hub.device("watcher", "backend"))
    app.subscribe("leaving/will")
    device = hub.client(hub.device("leaving", "device"), node=2, will=("leaving/will", "gone", 1))
    delayed = outages.a_will_delay_outlasts_the_node(hub, 2)
    next(delayed)
    hub.kill(2, signal.SIGTERM)
    equal(device.closed(), 0x8B)
    app.expect("leaving/will", "gone")
    next(delayed)
    hub.start(2)
    hub.await_ready(2)
    next(delayed, None)


def logins_profiles_and_retained_messages_survive_restart_and_restore(hub):
    hub.profile("own", publish=["own/#"], subscribe=["own/#"])
    hub.client(hub.device("owner", "own")).publish("own/state", "kept", retain=True)

    def check(user):
        device = hub.client(user, password=hub.passwords["owner"])
        device.subscribe("own/#")
        device.expect("own/state", "kept", retain=True)
        device.publish("own/live", "new")
        device.expect("own/live", "new")

    for node in range(3):
        hub.kill(node)
    for node in range(3):
        hub.start(node)
    for node in range(3):
        hub.await_ready(node)
    check("owner")
    online = outages.connect_with_will(hub, hub.device("backed-up", "device"), 0, "status")
    backup = hub.folder / "hub.backup"
    hub.run("backup", backup, "--no-events")
    online.close()
    hub.run("device", "delete", "owner")
    hub.client("owner", connack=0x86)
    hub.run("restore", backup, "--device", "owner")
    hub.client("owner").publish("own/live", "back")
    hub.run("cluster", "key")
    hub.run("restore", backup, "--cluster", "--name", "restored.local")
    check("owner@restored.local")
    listing = ["retained", "list", "backed-up/status", "--hub", "restored.local"]
    until("the will of a client that the backup had as connected", lambda: "Offline" in hub.run(*listing))


if __name__ == "__main__":
    main(
        [],
        [
            subscribers_miss_nothing_when_nodes_are_killed,
            a_stopping_node_says_so_and_publishes_the_wills,
            logins_profiles_and_retained_messages_survive_restart_and_restore,
        ],
        [alone(story) for story in outages.STORIES],
    )
