"""The differential test of bridges: the same mosquitto bridges to the hub, and to another mosquitto.

Each runs the configuration in the guide, or that with another protocol version or QoS.
"""

import contextlib
import itertools
import re
import socket
import textwrap
import threading
from concurrent.futures import ThreadPoolExecutor

from differential import Mosquitto
from harness import REPOSITORY, TIMEOUT, Client, equal, main, mosquitto, until
from wire import PUBACK, PUBCOMP, PUBREC, PUBREL, Wire

GUIDE = (REPOSITORY / "docs/guides/plain-mqtt.md").read_text()
CONFIG = textwrap.dedent(re.search(r"```text\n( *max_queued_messages.*?) *```", GUIDE, re.S)[1])
COMBINATIONS = list(itertools.product(["mqttv311", "mqttv50"], range(3)))
BURST = 200
NO_DELAY = "set_tcp_nodelay true\n"
# Between two mosquittos 2.0.11, a burst of QoS 2 exceeds the default of 20, and the receiver closes the connection.
REFERENCE = NO_DELAY + "max_inflight_messages 10000\n"
OPPOSITE = {"local": "remote", "remote": "local"}


def replace(text, old, new):
    assert old in text, f"the guide's configuration lacks {old!r}"
    return text.replace(old, new)


class Relay:
    """Forwards TCP connections. Closing it is the loss of a node for a broker that has only one."""

    def __init__(self, target):
        self.target = target
        self.sockets = [socket.create_server((target[0], 0))]
        self.address = "{}:{}".format(*self.sockets[0].getsockname())
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                pair = [self.sockets[0].accept()[0], socket.create_connection(self.target)]
                self.sockets += pair
                for ends in (pair, pair[::-1]):
                    ends[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)

    def close(self):
        for each in self.sockets:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)


class Side:
    """A publisher and an observer at one end of a bridge. Neither uses the first node, which is killed."""

    def __init__(self, broker, user, root, name):
        self.topic = f"{root}/{name}"
        self.publisher = Wire(broker, user, 1, version=3)
        # mosquitto closes a connection that has more than 20 unfinished messages.
        self.window = BURST if broker.ca else 20
        self.observer = Client(broker.nodes[2], user, password=broker.passwords[user], ca=broker.ca, port=broker.port)
        self.observer.subscribe(f"{root}/#", 2)

    def publish(self, payloads, qos):
        wire = self.publisher
        for start in range(0, len(payloads), self.window):
            ids = [wire.send_publish(self.topic, payload, qos) for payload in payloads[start : start + self.window]]
            for packet_id in ids if qos else []:
                wire.await_success(PUBACK if qos == 1 else PUBREC, packet_id)
                if qos == 2:
                    wire.send(PUBREL, packet_id.to_bytes(2))
            for packet_id in ids if qos == 2 else []:
                wire.await_success(PUBCOMP, packet_id)

    def received(self, topic, prefix):
        messages = [message for message in list(self.observer.messages.queue) if message.topic == topic]
        return [(each.payload.decode(), each.qos) for each in messages if each.payload.startswith(prefix.encode())]


class Bridge:
    """A mosquitto with a bridge to `remote`, whose nodes have the given addresses."""

    def __init__(self, remote, addresses, port, version, qos):
        self.remote, self.version, self.qos = remote, version, qos
        self.root = f"{version}-{qos}"
        self.user = remote.device(self.root, "unrestricted")
        self.local = Mosquitto(remote.folder, remote.nodes[0])
        self.local.port = port
        self.config = self.configure(addresses)
        self.sides = {}
        self.results = {}

    def configure(self, addresses):
        config = replace(CONFIG, "remote_username bridge", f"remote_username {self.user}")
        config = replace(config, "PASSWORD", self.remote.passwords[self.user])
        for number, address in enumerate(addresses, 1):
            config = replace(config, f"10.0.0.{number}:8883", address)
        trust = f"bridge_cafile {self.remote.ca}" if self.remote.ca else ""
        config = replace(config, "bridge_cafile /etc/mosquitto/roost-ca.pem", trust)
        if (self.version, self.qos) != ("mqttv311", 1):
            config = replace(config, "mqttv311", self.version)
            config = replace(config, "topic # both 1", f"topic {self.root}/# both {self.qos}")
            config = replace(config, "remote_clientid mosquitto", f"remote_clientid {self.root}")
        # After losing its session, mosquitto still counts the unreleased messages against its Receive Maximum, and
        # refuses as many later ones.
        leaks_quota = (self.version, self.qos) == ("mqttv50", 2)
        return (NO_DELAY if self.remote.ca and not leaks_quota else REFERENCE) + config

    def await_bridge(self, marker):
        """Waits until a message has crossed in each direction, which shows that the bridge is connected."""
        for name, side in self.sides.items():
            until(f"{marker!r} from {name}", lambda side=side, name=name: self.crosses(side, name, marker))

    def crosses(self, side, name, marker):
        side.publish([marker], self.qos)
        return self.sides[OPPOSITE[name]].received(side.topic, marker)

    def send(self, phase, numbers):
        for side in self.sides.values():
            side.publish([f"{phase} {number}" for number in numbers], self.qos)

    def collect(self, phase, count):
        """Records what each observer got from each publisher, as far as MQTT determines it."""
        self.await_bridge(f"end of {phase}")
        sent = [(f"{phase} {number}", self.qos) for number in range(count)]
        for (source, publisher), (target, side) in itertools.product(self.sides.items(), repeat=2):
            until("the last marker", lambda side=side, topic=publisher.topic: side.received(topic, f"end of {phase}"))
            may_reorder = False
            if phase == "failure":
                has_session = self.version == "mqttv311"
                # Without a session, only mosquitto's own queue is left, and only QoS 1 needs nothing else.
                is_resent = self.qos == 1 and source == "local"
                if self.qos == 0 or not (has_session or is_resent or source == target):
                    continue
                # After a reconnect, mosquitto can send a new message, such as the marker, ahead of those in its queue.
                may_reorder = (source, target) == ("local", "remote") or not self.remote.ca
            if may_reorder:
                until(
                    f"all messages from {source} at {target}",
                    lambda side=side, topic=publisher.topic: set(side.received(topic, phase)) >= set(sent),
                )
            found = side.received(publisher.topic, phase)
            if phase == "failure" and self.qos == 1:
                found = list(dict.fromkeys(found))
            if may_reorder:
                found.sort(key=sent.index)
            self.results[phase, source, target] = (found, sent)

    def run(self, failure):
        try:
            Wire(self.remote, self.user, 1).publish(f"{self.root}/retained", "kept", retain=True)
            with mosquitto(self.local, self.local.port, self.config):
                for name, broker in [("local", self.local), ("remote", self.remote)]:
                    self.sides[name] = Side(broker, self.user, self.root, name)
                self.await_bridge("connected")
                until("the retained message", lambda: self.sides["local"].received(f"{self.root}/retained", "kept"))
                self.send("burst", range(BURST))
                self.collect("burst", BURST)
                failure.wait()
                self.send("failure", range(50))
                failure.wait()
                self.send("failure", range(50, 150))
                self.collect("failure", 150)
                self.send("afterwards", range(BURST))
                self.collect("afterwards", BURST)
        except threading.BrokenBarrierError:
            pass
        except Exception as error:
            failure.abort()
            error.add_note(f"bridge {self.root} to {type(self.remote).__name__}")
            raise


def run_bridges(remote, addresses, first_port, kill):
    """Runs all combinations side by side. `kill` is called while the first 50 messages of a burst are crossing."""
    bridges = [Bridge(remote, addresses, first_port + index, *each) for index, each in enumerate(COMBINATIONS)]
    actions = iter([lambda: None, kill])
    failure = threading.Barrier(len(bridges), lambda: next(actions)(), timeout=4 * TIMEOUT)
    with ThreadPoolExecutor(len(bridges)) as pool:
        list(pool.map(lambda bridge: bridge.run(failure), bridges))
    assert not failure.broken, "a bridge did not finish its first burst"
    return {(bridge.root, *key): value for bridge in bridges for key, value in bridge.results.items()}


def bridges_carry_bursts_and_outlive_a_node_as_they_do_at_mosquitto(hub):
    reference = Mosquitto(hub.folder, hub.nodes[0])
    relays = [Relay((hub.nodes[0], reference.port)) for _ in hub.nodes]
    config = REFERENCE + "max_queued_messages 0\n"
    with mosquitto(reference, reference.port, config), ThreadPoolExecutor(1) as pool:
        at_mosquitto = pool.submit(run_bridges, reference, [relay.address for relay in relays], 18840, relays[0].close)
        at_hub = run_bridges(hub, [f"{node}:8883" for node in hub.nodes], 18850, lambda: hub.kill(0))
        results = {"mosquitto": at_mosquitto.result(), "the hub": at_hub}
    equal(at_hub.keys(), results["mosquitto"].keys())
    for broker, result in results.items():
        wrong = {key: found for key, (found, sent) in result.items() if found != sent}
        assert not wrong, f"at {broker}: {list(wrong)}: {wrong}"


if __name__ == "__main__":
    main([], [bridges_carry_bursts_and_outlive_a_node_as_they_do_at_mosquitto])
