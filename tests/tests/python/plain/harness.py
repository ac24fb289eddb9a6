"""A development cluster, its command line, and MQTT clients whose every step is awaited."""

import contextlib
import functools
import getpass
import json
import os
import queue
import socket
import ssl
import subprocess
import sys
import time
import traceback
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import paho.mqtt.client as paho
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

sys.path.append(str(Path(__file__).resolve().parents[1]))
import dev_cluster

TIMEOUT = int(os.environ.get("PLAIN_TIMEOUT", "60"))
REPOSITORY = Path(__file__).resolve().parents[4]
until = functools.partial(dev_cluster.until, timeout=TIMEOUT)


def equal(found, expected):
    assert found == expected, f"found {found!r}, expected {expected!r}"


def properties(packet, **values):
    result = Properties(getattr(PacketTypes, packet))
    for name, value in values.items():
        setattr(result, name, value)
    return result


class Hub(dev_cluster.DevCluster):
    port = 8883

    def __init__(self, binary, folder, first_address, *options):
        super().__init__(binary, folder, "--plaintext", "--first-address", first_address, *options)
        self.passwords = {}

    def request(self, method, path, body=None, node=0, headers=None):
        """Returns the status and the body of the response."""
        parts = dict(part.split("=", 1) for part in self.owner.split(";"))
        token = dev_cluster.token(parts["HostName"], parts["SharedAccessKey"], "iothubowner")
        request = urllib.request.Request(
            f"https://{self.nodes[node]}{path}",
            body if body is None or isinstance(body, bytes) else json.dumps(body).encode(),
            {"Authorization": token, "Content-Type": "application/json", **(headers or {})},
            method=method,
        )
        trust = ssl.create_default_context(cafile=self.ca)
        try:
            answer = urllib.request.urlopen(request, context=trust, timeout=TIMEOUT)
        except urllib.error.HTTPError as error:
            answer = error
        return answer.status, answer.read().decode()

    def rest(self, method, path, body=None, node=0, status=200, headers=None):
        found, text = self.request(method, path, body, node, headers)
        assert found == status, f"{method} {path}: {found} {text}"
        return json.loads(text) if text else None

    def profile(self, name, **fields):
        self.run("profile", "set", name, "--file", "-", stdin=json.dumps(fields))

    def device(self, name, profile, *options):
        created = json.loads(self.run("device", "create", name, "--profile", profile, "--json", *options))
        self.passwords[name] = created["password"]
        return name

    def queue_device(self, name, **fields):
        """Creates a device whose own topics wait in its queue, and which may also read `group/#`."""
        own = "{device}/#"
        self.profile(name, publish=[own], subscribe=[own, "group/#"], offline="queue", commands=[own], **fields)
        return self.device(name, name)

    def retained(self, topic):
        return [message["payload"] for message in self.rest("GET", f"/messages/retained?filter={topic}")["value"]]

    def client(self, user, node=0, **options):
        options.setdefault("password", self.passwords.get(user))
        return Client(self.nodes[node], user, **{"ca": self.ca, **options})

    def tool(self, program, user, *arguments, node=0):
        login = ["-u", user, "-P", self.passwords[user]]
        return [program, "-h", self.nodes[node], "-p", "8883", "--cafile", self.ca, *login, *arguments]

    def trouble(self, device, *words):
        def is_listed():
            shown = self.run("device", "show", device, "--json")
            return all(word in shown for word in words)

        until(f"{words} in the trouble of {device}", is_listed)


class Client:
    """paho without reconnects. `connack` and `closed()` give the codes of the server."""

    def __init__(self, host, user, *, password=None, ca=None, port=8883, version=5, client_id="", clean=True, **more):
        self.is_v5 = version == 5
        self.answers, self.messages, self.ended = queue.Queue(), queue.Queue(), queue.Queue()
        self.paho = paho.Client(
            client_id,
            clean_session=None if self.is_v5 else clean,
            protocol={5: paho.MQTTv5, 3: paho.MQTTv311, 3.1: paho.MQTTv31}[version],
            transport="websockets" if port == 443 else "tcp",
            reconnect_on_failure=False,
        )
        self.paho.max_inflight_messages_set(100)
        if ca and port != 1883:
            self.paho.tls_set(ca, *more.get("certificate", ()))
        if user:
            self.paho.username_pw_set(user, password)
        if "will" in more:
            self.paho.will_set(*more["will"])
        self.paho.on_connect = lambda _client, _data, flags, code, *rest: self.answers.put((flags, code, *rest))
        self.paho.on_subscribe = lambda _client, _data, _id, codes, *_: self.answers.put(codes)
        self.paho.on_unsubscribe = lambda *_: self.answers.put(None)
        self.paho.on_message = lambda _client, _data, message: self.messages.put(message)
        self.paho.on_disconnect = lambda _client, _data, code, *_: self.ended.put(code)
        if self.is_v5:
            wanted = properties("CONNECT", SessionExpiryInterval=more.get("expiry", 0))
            self.paho.connect(host, port, 600, clean_start=clean, properties=wanted)
        else:
            self.paho.connect(host, port, 600)
        self.paho.loop_start()
        flags, code, *rest = self.answers.get(timeout=TIMEOUT)
        self.connack, self.present = getattr(code, "value", code), bool(flags["session present"])
        self.granted = rest[0] if rest else None
        equal(self.connack, more.get("connack", 0))

    def subscribe(self, topic, qos=1, **more):
        self.paho.subscribe(topic, 0 if "options" in more else qos, **more)
        [code] = self.answers.get(timeout=TIMEOUT)
        return getattr(code, "value", code)

    def unsubscribe(self, topic):
        self.paho.unsubscribe(topic)
        self.answers.get(timeout=TIMEOUT)

    def publish(self, topic, payload="", qos=1, retain=False, **fields):
        sent = self.paho.publish(topic, payload, qos, retain, properties("PUBLISH", **fields) if fields else None)
        sent.wait_for_publish(TIMEOUT)
        assert sent.is_published(), f"no acknowledgement for {topic}"

    def next(self):
        try:
            return self.messages.get(timeout=TIMEOUT)
        except queue.Empty:
            raise AssertionError(f"no message; endings: {list(map(str, self.ended.queue))}") from None

    def expect(self, topic, payload, retain=False):
        message = self.next()
        equal((message.topic, message.payload.decode(), bool(message.retain)), (topic, payload, retain))
        return message

    def closed(self):
        code = self.ended.get(timeout=TIMEOUT)
        return getattr(code, "value", None)

    def drop(self):
        """Ends the connection without DISCONNECT."""
        socket.socket.shutdown(self.paho.socket(), socket.SHUT_RDWR)
        # If paho is still writing a PUBACK, its thread ends without calling on_disconnect.
        self.paho.loop_stop()

    def close(self):
        self.paho.disconnect()
        self.closed()


def accepts(address, port):
    with contextlib.suppress(OSError), socket.create_connection((address, port), 1):
        return True
    return False


@contextlib.contextmanager
def background(command, **options):
    process = subprocess.Popen(command, **options)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


@contextlib.contextmanager
def mosquitto(hub, port, more=""):
    """A mosquitto on the first node's address."""
    config = hub.folder / f"mosquitto-{port}.conf"
    head = f"user {getpass.getuser()}\nlistener {port} {hub.nodes[0]}\nallow_anonymous true\nlog_dest none\n"
    config.write_text(head + more)
    path = {"PATH": os.environ["PATH"] + ":/usr/sbin"}
    with background(["mosquitto", "-c", config], env=path):
        until("mosquitto", lambda: accepts(hub.nodes[0], port))
        yield lambda **options: Client(hub.nodes[0], None, port=port, **options)


def run_stories(hub, side_by_side, in_turn, chosen):
    unknown = set(chosen) - {story.__name__ for story in side_by_side + in_turn}
    assert not unknown, f"no such stories: {unknown}"

    def passes(story):
        if chosen and story.__name__ not in chosen:
            return True
        began = time.monotonic()
        try:
            story(hub)
        except Exception:
            print(f"FAILED {story.__name__}\n{traceback.format_exc()}", flush=True)
            return False
        print(f"passed {story.__name__} in {time.monotonic() - began:.1f} s", flush=True)
        return True

    with ThreadPoolExecutor(4) as pool:
        results = list(pool.map(passes, side_by_side))
    results += map(passes, in_turn)
    assert all(results), "stories have failed"
    print("ok")


def main(side_by_side, in_turn, only_by_name=()):
    """Arguments: the `roost` binary, a folder, the first address, and optionally names of stories."""
    chosen = sys.argv[4:]
    with contextlib.closing(Hub(*sys.argv[1:4])) as hub:
        run_stories(hub, side_by_side, [*in_turn, *only_by_name] if chosen else in_turn, chosen)
