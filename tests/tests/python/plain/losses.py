"""The account of messages that a kept session or shared subscription never gets. The stories read counters, so they
run alone."""

import contextlib
import urllib.request

from harness import TIMEOUT, equal, until
from wire import Wire


def lost(hub, recipient, cause):
    total = 0
    for node in hub.nodes:
        text = urllib.request.urlopen(f"http://{node}:9600/metrics", timeout=TIMEOUT).read().decode()
        labels = ["roost_messages_lost_total{", f'recipient="{recipient}"', f'cause="{cause}"']
        total += sum(int(line.split()[-1]) for line in text.splitlines() if all(part in line for part in labels))
    return total


@contextlib.contextmanager
def losing(hub, cause, session, shared=0):
    """Checks that the counters rise by exactly these numbers."""

    def counts():
        return lost(hub, "session", cause), lost(hub, "shared", cause)

    before = counts()
    yield
    expected = before[0] + session, before[1] + shared
    until(f"{expected} losses by {cause}", lambda: all(map(int.__ge__, counts(), expected, strict=True)))
    equal(counts(), expected)


def await_expiry(hub, user, seconds):
    """Waits for the expiry of a new session, and so of all earlier ones of this user."""
    hub.client(user, client_id="clock", expiry=seconds).close()
    until("the expiry", lambda: not hub.rest("GET", f"/devices/{user}/mqtt/subscriptions"))


def an_expired_session_loses_what_waited_for_it(hub):
    user = hub.device("lapsed", "backend")
    app = Wire(hub, hub.device("lapsed-app", "backend"))
    with losing(hub, "session_expired", session=3, shared=2):
        reader = hub.client(user, client_id="reader", expiry=3)
        reader.subscribe("lapsed/own")
        reader.subscribe("$share/g/lapsed/shared")
        reader.close()
        app.publish("lapsed/own", "not acknowledged", 0)
        for topic in ["own"] * 3 + ["shared"] * 2 + ["other"]:
            app.publish(f"lapsed/{topic}", "")
        await_expiry(hub, user, 3)
        app.publish("lapsed/own", "too late")
        reader = hub.client(user, client_id="reader", clean=False)
        assert not reader.present
        reader.subscribe("$share/g/lapsed/shared")
        reader.close()


def a_message_that_expires_is_lost(hub):
    user = hub.device("stale", "backend")
    Wire(hub, user, session="reader").subscribe("stale/own", "$share/g/stale/shared").close()
    app = hub.client(user)
    for topic in ("stale/own", "stale/own", "stale/shared"):
        app.publish(topic, "stale", MessageExpiryInterval=1)
    app.publish("stale/clock", "x", retain=True, MessageExpiryInterval=1)
    until("the expiry", lambda: hub.retained("stale/clock") == [])
    app.publish("stale/own", "end")
    with losing(hub, "message_expired", session=2, shared=1):
        reader = Wire(hub, user, session="reader")
        equal(reader.payloads_before("end"), [])


def a_command_past_its_time_to_live_is_lost_with_or_without_a_copy(hub):
    name = hub.queue_device("tardy")
    Wire(hub, name, session=name).subscribe("tardy/set", "group/tardy").close()
    app = Wire(hub, hub.device("tardy-app", "backend"))
    try:
        hub.run("hub", "set", "limits.devicebound_ttl_seconds=2", "limits.max_devicebound_messages=2")
        app.publish_all("tardy/set", range(3))
        app.publish("group/tardy", "end")
        await_expiry(hub, hub.device("tardy-clock", "backend"), 2)
        with losing(hub, "message_expired", session=3):
            device = Wire(hub, name, session=name)
            equal(device.payloads_before("end"), [])
    finally:
        hub.run("hub", "set", "limits.devicebound_ttl_seconds=default", "limits.max_devicebound_messages=default")


def a_message_above_the_maximum_packet_size_is_lost(hub):
    user = hub.device("small", "backend")
    app = Wire(hub, user)
    with losing(hub, "too_large", session=1, shared=1):
        kept = Wire(hub, user, session="kept", MaximumPacketSize=500).subscribe("small/own", "$share/g/small/shared")
        clean = Wire(hub, user, MaximumPacketSize=500).subscribe("small/own")
        for topic, readers in [("small/own", [clean, kept]), ("small/shared", [kept])]:
            app.publish_all(topic, ["x" * 1000, "end"])
            for reader in readers:
                equal(reader.payloads_before("end"), [])


def a_withdrawn_permission_loses_what_waited(hub):
    hub.profile("withdrawn", subscribe=["withdrawn/#"])
    name = hub.device("withdrawn", "withdrawn")
    Wire(hub, name, session=name).subscribe("withdrawn/+").close()
    app = Wire(hub, hub.device("withdrawn-app", "backend"))
    app.publish_all("withdrawn/gone", range(2))
    app.publish("withdrawn/kept", "end")
    hub.profile("withdrawn", subscribe=["withdrawn/kept"])
    with losing(hub, "refused", session=2):
        equal(Wire(hub, name, session=name).payloads_before("end"), [])


def events_that_are_deleted_unread_are_lost(hub):
    user = hub.device("outrun", "backend")
    Wire(hub, user, session="own").subscribe("outrun/small").close()
    Wire(hub, user, session="shared").subscribe("$share/g/outrun/small").close()

    def partitions():
        return hub.rest("GET", "/messages/events")["partitions"]

    def has_deleted():
        return any(now["beginSequenceNumber"] > last + 1 for now, last in zip(partitions(), before, strict=True))

    app = Wire(hub, user)
    before = [partition["lastEnqueuedSequenceNumber"] for partition in partitions()]
    app.publish("outrun/small", "deleted")
    try:
        hub.run("hub", "set", "retention.partition_size=16MiB")
        for _ in range(20):
            app.publish("outrun/large", "x" * 1_000_000)
        app.publish("outrun/small", "end")
        until("the deletion", has_deleted)
    finally:
        hub.run("hub", "set", "retention.partition_size=default")
    for session, recipient in [("own", "session"), ("shared", "shared")]:
        earlier = lost(hub, recipient, "retention")
        reader = Wire(hub, user, session=session)
        equal(reader.payloads_before("end"), [])
        assert 0 < lost(hub, recipient, "retention") - earlier < 25


IN_TURN = [
    an_expired_session_loses_what_waited_for_it,
    a_message_that_expires_is_lost,
    a_command_past_its_time_to_live_is_lost_with_or_without_a_copy,
    a_message_above_the_maximum_packet_size_is_lost,
    a_withdrawn_permission_loses_what_waited,
    events_that_are_deleted_unread_are_lost,
]
