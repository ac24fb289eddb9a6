"""Wills, the options of MQTT 5, kept sessions, shared subscriptions and slow subscribers."""

import queue
import subprocess
import threading

from harness import TIMEOUT, equal, properties, until
from paho.mqtt.subscribeoptions import SubscribeOptions


def retained(hub, topic):
    return [message["payload"] for message in hub.rest("GET", f"/messages/retained?filter={topic}")["value"]]


def takeovers_end_with_online_retained(hub):
    name, topic = hub.device("flapping", "tasmota"), "tele/flapping/LWT"
    app = hub.client(hub.device("flapping-app", "backend"))
    app.subscribe(topic)
    previous = None
    for number in range(30):
        device = hub.client(name, node=number % 3, will=(topic, "Offline", 1, True))
        device.publish(topic, "Online", retain=True)
        if previous:
            equal(previous.closed(), 0x8E)
            app.expect(topic, "Offline")
        app.expect(topic, "Online")
        previous = device
    device.close()
    equal(retained(hub, topic), ["Online"])


def a_delayed_will_waits_and_a_resumed_session_cancels_it(hub):
    user = hub.device("delayed", "backend")
    app = hub.client(user)
    app.subscribe("delayed/will")

    def connect(payload, delay):
        will = ("delayed/will", payload, 1, False, properties("WILLMESSAGE", WillDelayInterval=delay))
        return hub.client(user, client_id="c", clean=False, expiry=3600, will=will)

    connect("cancelled", 600).drop()
    connect("published", 1).drop()
    app.expect("delayed/will", "published")


def the_properties_and_options_of_mqtt_5_are_kept(hub):
    user = hub.device("five", "backend")
    writer, reader = hub.client(user), hub.client(user, node=1)
    assert writer.granted.AssignedClientIdentifier != reader.granted.AssignedClientIdentifier
    writer.publish("five/old", "old", retain=True)
    writer.publish("five-expiring", "x", retain=True, MessageExpiryInterval=1)
    options = SubscribeOptions(1, noLocal=True, retainAsPublished=True, retainHandling=2)
    reader.subscribe("five/+", options=options, properties=properties("SUBSCRIBE", SubscriptionIdentifier=7))
    reader.publish("five/own", "own")
    fields = {"ContentType": "text/plain", "ResponseTopic": "five/reply", "CorrelationData": b"\0\xff"}
    pairs = [("b", "1"), ("a", "2"), ("b", "3")]
    writer.publish("five/new", "new", retain=True, UserProperty=pairs, MessageExpiryInterval=3600, **fields)
    got = reader.expect("five/new", "new", retain=True).properties
    equal({name: getattr(got, name) for name in fields}, fields)
    equal((got.UserProperty, got.SubscriptionIdentifier), (pairs, [7]))
    assert 3000 < got.MessageExpiryInterval <= 3601
    until("the expiry", lambda: retained(hub, "five-expiring") == [])


def a_stream_session_gets_what_was_published_while_it_was_away(hub):
    user = hub.device("stream", "backend")
    writers = [hub.client(hub.device(f"stream-{number}", "backend")) for number in range(3)]
    reader = hub.client(user, version=3, client_id="reader", clean=False)
    writers[0].publish("stream/0", "before")
    reader.subscribe("stream/#")
    reader.close()
    for count in range(20):
        for number, writer in enumerate(writers):
            writer.publish(f"stream/{number}", str(count))
    reader = hub.client(user, node=1, version=3, client_id="reader", clean=False)
    assert reader.present
    got = [reader.next() for _ in range(60)]
    for number in range(3):
        equal([int(message.payload) for message in got if message.topic == f"stream/{number}"], list(range(20)))
    reader.close()
    assert not hub.client(user, client_id="reader", clean=True).present
    assert not hub.client(user, client_id="reader", clean=False, expiry=60).present


def a_session_is_kept_by_default_and_past_a_full_queue(hub):
    app = hub.client(hub.device("sixty-app", "backend"))
    own = "sixty/{device}"
    hub.profile("sixty", subscribe=own, offline="queue", commands=own)
    for name, topic in [
        (hub.device("sixty-device", "device"), "sixty-device/set"),
        (hub.device("sixty-tasmota", "tasmota"), "cmnd/sixty-tasmota/Dimmer"),
        (hub.device("sixty-queue", "sixty"), "sixty/sixty-queue"),
    ]:
        device = hub.client(name, version=3, client_id=name, clean=False)
        device.subscribe(topic)
        device.close()
        for number in range(60):
            app.publish(topic, number)
        app.publish(topic, "QoS 0", qos=0)
        app.publish(topic, "end")
        reader = ["-c", "-i", name, "-q", "1", "-t", topic, "-C", "61", "-W", str(TIMEOUT)]
        got = subprocess.check_output(hub.tool("mosquitto_sub", name, *reader, node=1), text=True)
        equal(got.split("\n"), [*map(str, range(60)), "end", ""])
        equal(hub.run("c2d", "dead-letters", name, "--json").strip(), "")


def a_will_on_the_topic_of_a_command_waits_with_its_qos(hub):
    own = "bereft/{device}"
    hub.profile("bereft", subscribe=own, offline="queue", commands=own)
    name, user = hub.device("bereft", "bereft"), hub.device("bereft-app", "backend")
    device, watcher = hub.client(name, client_id=name, expiry=600), hub.client(user)
    for client in (device, watcher):
        client.subscribe("bereft/bereft")
    device.close()
    hub.client(user, will=("bereft/bereft", "gone", 1)).drop()
    equal(watcher.expect("bereft/bereft", "gone").qos, 1)
    equal(hub.client(name, client_id=name, clean=False).expect("bereft/bereft", "gone").qos, 1)


def only_a_requested_and_allowed_session_is_kept(hub):
    hub.profile("unkept", subscribe="{device}/#", offline="none")
    for name, clean in [(hub.device("unkept", "unkept"), False), (hub.device("unasked", "device"), True)]:
        device = hub.client(name, version=3, client_id=name, clean=clean)
        device.subscribe(f"{name}/set")
        device.close()
        assert not hub.client(name, version=3, client_id=name, clean=False).present


def shared_subscriptions_are_a_grant_of_their_own(hub):
    cases = [
        ({}, 0x9E),
        ({"sharedSubscriptions": True}, 1),
        ({"offline": "stream"}, 1),
        ({"offline": "stream", "sharedSubscriptions": False}, 0x9E),
    ]
    for number, (fields, code) in enumerate(cases):
        name = f"sharing-{number}"
        hub.profile(name, publish="{device}/#", subscribe="{device}/#", **fields)
        client = hub.client(hub.device(name, name))
        equal(client.subscribe(f"$share/g/{name}/x"), code)
        if code == 1:
            client.publish(f"{name}/x", "shared")
            client.expect(f"{name}/x", "shared")


def commands_wait_in_the_queue_of_a_sleeping_device(hub):
    rights = ["sleep/{device}/#"]
    hub.profile("sleeper", publish=rights, subscribe=rights, offline="queue", commands=["sleep/{device}/set"])
    name, app = hub.device("sleeper", "sleeper"), hub.client(hub.device("sleeper-app", "backend"))
    device = hub.client(name, version=3, client_id="s", clean=False)
    device.subscribe("sleep/sleeper/#")
    app.publish("sleep/sleeper/set", "awake")
    device.expect("sleep/sleeper/set", "awake")
    until("the acknowledgement", lambda: hub.rest("GET", "/devices/sleeper")["cloudToDeviceMessageCount"] == 0)
    app.publish("sleep/sleeper/news", "not twice", qos=0)
    device.expect("sleep/sleeper/news", "not twice")
    device.close()
    app.publish("sleep/sleeper/news", "missed", qos=0)
    app.publish("sleep/sleeper/news", "kept")
    app.publish("sleep/sleeper/set", "asleep")
    device = hub.client(name, node=2, version=3, client_id="s", clean=False)
    assert device.present
    # "awake" comes again if a stalled node has not saved its acknowledgement in time.
    payloads = (message.payload for message in (device.next() for _ in range(3)) if message.payload != b"awake")
    equal([next(payloads), next(payloads)], [b"kept", b"asleep"])


def a_command_waits_for_a_matching_filter(hub):
    name = hub.device("held", "device")
    hub.run("c2d", "send", name, "first", "--topic", "held/a")
    hub.run("c2d", "send", name, "second", "--topic", "held/b")
    device = hub.client(name)
    device.subscribe("held/b")
    device.expect("held/b", "second")
    device.subscribe("held/a", qos=0)
    equal(device.expect("held/a", "first").qos, 0)
    until("an empty queue", lambda: hub.rest("GET", "/devices/held")["cloudToDeviceMessageCount"] == 0)


def members_of_a_shared_subscription_divide_the_publishers(hub):
    user = hub.device("share", "backend")
    writers = [hub.client(hub.device(f"share-{number}", "backend")) for number in range(8)]
    members, got = [hub.client(user, node=node) for node in (1, 2)], queue.Queue()
    for number, member in enumerate(members):
        member.paho.on_message = lambda _client, _data, message, number=number: got.put((number, message))
        equal(member.subscribe("$share/workers/share/#"), 1)
    rounds, seen = 0, set()

    def round_is_divided():
        nonlocal rounds
        rounds += 1
        missing = {f"share/{number}" for number in range(len(writers))}
        for number, writer in enumerate(writers):
            writer.publish(f"share/{number}", str(rounds))
        seen.clear()
        while missing:
            member, message = got.get(timeout=TIMEOUT)
            if int(message.payload) == rounds:
                missing.discard(message.topic)
                seen.add(member)
        return len(seen) == 2

    until("work for both members", round_is_divided)
    members[0].drop()
    round_is_divided()
    equal(seen, {1})


def a_slow_subscriber_misses_nothing(hub):
    user = hub.device("slow", "backend")
    writer, reader, resume = hub.client(user), hub.client(user, node=1), threading.Event()
    reader.subscribe("slow/x")
    reader.paho.on_message = lambda _client, _data, message: (resume.wait(), reader.messages.put(message))
    # More than the messages in flight and the subscriber's queue hold.
    sent = [writer.paho.publish("slow/x", f"{number:8000}", 1) for number in range(600)]
    sent[-1].wait_for_publish(TIMEOUT)
    resume.set()
    equal([int(reader.next().payload) for _ in sent], list(range(600)))
    writer.publish("slow/x", "live")
    reader.expect("slow/x", "live")


STORIES = [
    takeovers_end_with_online_retained,
    a_delayed_will_waits_and_a_resumed_session_cancels_it,
    the_properties_and_options_of_mqtt_5_are_kept,
    a_stream_session_gets_what_was_published_while_it_was_away,
    a_session_is_kept_by_default_and_past_a_full_queue,
    a_will_on_the_topic_of_a_command_waits_with_its_qos,
    only_a_requested_and_allowed_session_is_kept,
    shared_subscriptions_are_a_grant_of_their_own,
    commands_wait_in_the_queue_of_a_sleeping_device,
    a_command_waits_for_a_matching_filter,
    members_of_a_shared_subscription_divide_the_publishers,
    a_slow_subscriber_misses_nothing,
]
