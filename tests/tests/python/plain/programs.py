"""What Home Assistant, Node-RED, Zigbee2MQTT and ESPHome need from a broker with default settings."""

from concurrent.futures import ThreadPoolExecutor

from harness import equal, until
from wire import Wire


def a_session_has_thousands_of_filters(hub):
    user = hub.device("thousands", "backend")
    topics = [f"thousands/sensor-{number}/availability" for number in range(3000)]
    Wire(hub, user, version=3, session="thousands").subscribe(*topics).close()
    reader = Wire(hub, user, 1, version=3, session="thousands")
    for topic in (topics[0], topics[-1]):
        reader.publish(topic, "online")
        equal(reader.next().topic, topic)


def each_subscription_identifier_gets_its_own_packet(hub):
    client = Wire(hub, hub.device("overlap", "backend"))
    client.subscribe("overlap/in", qos=1, SubscriptionIdentifier=1)
    client.subscribe("overlap/+", qos=0, SubscriptionIdentifier=2)
    client.publish("overlap/in", "both")
    client.publish("overlap/end", "end")
    equal(sorted((got.subscriptions, got.qos) for got in (client.next(), client.next())), [((1,), 1), ((2,), 0)])
    equal(client.next().payload, "end")


def a_mebibyte_arrives_live_retained_and_from_a_backlog(hub):
    app = hub.device("mebibyte-app", "backend")
    topic = "mebibyte/bridge/devices"
    payload = "0123456789abcdef" * 65536
    live = Wire(hub, app, 1).subscribe(topic)
    Wire(hub, app, session="mebibyte").subscribe(topic).close()
    gateway = Wire(hub, hub.device("mebibyte", "zigbee2mqtt"), version=3)
    gateway.publish(topic, payload, retain=True)
    for reader in (live, Wire(hub, app, 2, session="mebibyte"), Wire(hub, app).subscribe(topic)):
        assert reader.next().payload == payload
    gateway.publish(topic, "", retain=True)


def a_friendly_name_may_be_the_id_of_an_unrelated_device(hub):
    hub.device("namesake", "device")
    Wire(hub, hub.device("friendly", "zigbee2mqtt")).publish("friendly/namesake", "21", retain=True)
    [message] = hub.rest("GET", "/messages/retained?filter=friendly/namesake")["value"]
    equal((message["deviceId"], message["payload"]), ("friendly", "21"))


def one_login_has_more_than_a_hundred_sessions(hub):
    user = hub.device("crowd", "backend")

    def connect(number):
        return Wire(hub, user, number % 3, version=3, session=f"crowd-{number}").subscribe("crowd/x")

    with ThreadPoolExecutor(8) as pool:
        clients = list(pool.map(connect, range(110)))
        clients[0].publish("crowd/x", "all")
        equal({client.next().payload for client in clients}, {"all"})
        list(pool.map(Wire.close, clients))


def a_full_queue_fails_neither_the_publisher_nor_other_subscribers(hub):
    name = hub.queue_device("absent")
    Wire(hub, name, version=3, session=name).subscribe("absent/set").close()
    app = Wire(hub, hub.device("absent-app", "backend"), version=3).subscribe("absent/set")
    app.publish_all("absent/set", range(55))
    equal([int(app.next().payload) for _ in range(55)], list(range(55)))


def a_command_that_cannot_wait_is_a_dead_letter(hub):
    name = hub.queue_device("overflow")
    Wire(hub, hub.device("overflow-app", "backend")).publish_all("overflow/set", range(51))
    until("a dead letter", lambda: hub.run("c2d", "dead-letters", name, "--json").strip())
    hub.trouble(name, "cannot queue")


def a_purge_also_removes_the_commands_past_a_full_queue(hub):
    name = hub.queue_device("purged")
    Wire(hub, name, version=3, session=name).subscribe("purged/set", "group/purged").close()
    app = Wire(hub, hub.device("purged-app", "backend"))
    app.publish("group/purged", "no command")
    app.publish_all("purged/set", ["old"] * 55)
    hub.run("c2d", "purge", name, "--yes")
    app.publish_all("purged/set", [*range(55), "end"])
    equal(Wire(hub, name, version=3, session=name).payloads_before("end"), ["no command", *map(str, range(55))])


def a_profile_can_acknowledge_and_drop_a_denied_publish(hub):
    hub.profile("lenient", publish=["lenient/allowed"], onDenied="drop")
    reader = Wire(hub, hub.device("lenient-app", "backend")).subscribe("lenient/#")
    writer = Wire(hub, hub.device("lenient", "lenient"), version=3)
    for qos in range(3):
        writer.publish("lenient/denied", "denied", qos, retain=True)
    writer.publish("lenient/allowed", "end")
    equal(reader.payloads_before("end"), [])
    equal(hub.retained("lenient/denied"), [])
    hub.trouble("lenient", "lenient/denied")


def only_what_a_filter_matches_is_queued(hub):
    name = hub.queue_device("choosy")
    device = Wire(hub, name, version=3, session=name).subscribe("choosy/set")
    app = Wire(hub, hub.device("choosy-app", "backend"), version=3)
    app.publish_all("choosy/other", range(50))
    device.close()
    app.publish_all("choosy/other", range(50))
    app.publish("choosy/set", "wanted")
    equal(Wire(hub, name, 1, version=3, session=name).next().payload, "wanted")


PORTABLE = [
    a_session_has_thousands_of_filters,
    each_subscription_identifier_gets_its_own_packet,
    a_mebibyte_arrives_live_retained_and_from_a_backlog,
    one_login_has_more_than_a_hundred_sessions,
    a_full_queue_fails_neither_the_publisher_nor_other_subscribers,
    only_what_a_filter_matches_is_queued,
]
STORIES = [
    *PORTABLE,
    a_friendly_name_may_be_the_id_of_an_unrelated_device,
    a_command_that_cannot_wait_is_a_dead_letter,
    a_purge_also_removes_the_commands_past_a_full_queue,
    a_profile_can_acknowledge_and_drop_a_denied_publish,
]
