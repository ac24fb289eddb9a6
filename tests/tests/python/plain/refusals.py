"""Bad input, with its code and its cause. Packets that no library would send are written by hand."""

import socket
import ssl

from harness import TIMEOUT, equal

PUBACK, PUBREC, SUBACK, PINGRESP, DISCONNECT = 0x40, 0x50, 0x90, 0xD0, 0xE0


def string(text):
    data = text if isinstance(text, bytes) else text.encode()
    return len(data).to_bytes(2, "big") + data


class Raw:
    def __init__(self, hub, user, version, keep_alive=600):
        self.no_properties = b"\0" if version == 5 else b""
        self.socket = self.open(hub)
        self.reader = self.socket.makefile("rb")
        head = string("MQTT") + bytes([5 if version == 5 else 4, 0xC2]) + keep_alive.to_bytes(2, "big")
        self.send(0x10, head + self.no_properties + string("raw") + string(user) + string(hub.passwords[user]))
        equal(self.read()[1][1], 0)

    @staticmethod
    def open(hub):
        plain = socket.create_connection((hub.nodes[0], 8883), TIMEOUT)
        return ssl.create_default_context(cafile=hub.ca).wrap_socket(plain, server_hostname=hub.nodes[0])

    def send(self, first, body=b""):
        length, left = b"", len(body)
        while left > 127:
            length, left = length + bytes([left & 127 | 128]), left >> 7
        self.socket.sendall(bytes([first]) + length + bytes([left]) + body)
        return self

    def publish(self, topic, qos, payload=b"x", retain=False, properties=None):
        body = string(topic) + b"\0\1" * bool(qos) + (properties or self.no_properties) + payload
        return self.send(0x30 | qos << 1 | retain, body)

    def subscribe(self, *filters):
        return self.send(0x82, b"\0\1" + self.no_properties + b"".join(string(text) + b"\1" for text in filters))

    def read(self):
        """The first byte and the body of a packet; None when the connection is closed."""
        try:
            first = self.reader.read(1)
        except ConnectionError:
            return None
        if not first:
            return None
        length = shift = 0
        while True:
            digit = self.reader.read(1)[0]
            length, shift = length | (digit & 127) << shift, shift + 7
            if digit < 128:
                return first[0], self.reader.read(length)

    def expect(self, kind, code, cause=""):
        first, body = self.read()
        index = {DISCONNECT: 0, PUBACK: 2, PUBREC: 2, SUBACK: -1}[kind]
        equal((first, body[index] if len(body) > index else 0), (kind, code))
        assert cause.encode() in body, body
        return self

    def is_open(self):
        return self.send(0xC0).read() == (PINGRESP, b"")


def a_connect_is_refused_with_its_code(hub):
    name = hub.device("refused", "device")
    hub.device("refused-off", "device", "--disabled")
    hub.device("refused-bare", "device")
    hub.run("device", "set-profile", "refused-bare", "none")
    for version, wrong, denied in [(5, 0x86, 0x87), (3, 4, 5), (3.1, 4, 5)]:
        hub.client("nobody", password="x", version=version, connack=wrong)
        hub.client(name, password="wrong", version=version, connack=wrong)
        hub.client("refused-off", password="wrong", version=version, connack=wrong)
        hub.client("refused-off", version=version, connack=denied)
        hub.client("refused-bare", version=version, connack=denied)
        hub.client(name, version=version, will=("other/will", "x"), connack=denied)
    nameless = Raw.open(hub)
    nameless.sendall(b"\x10\x0f" + string("MQTT") + b"\4\x80\0\0" + string("") + string("x"))
    equal(nameless.recv(4), b"\x20\2\0\2")
    hub.trouble(name, "other/will", "the will is refused")


def a_right_login_in_mqtt_3_1_is_refused_and_displaces_no_session(hub):
    name = hub.device("old-version", "device")
    connected = Raw(hub, name, 3)
    hub.client(name, version=3.1, client_id="raw", connack=1)
    assert connected.is_open()


def a_publish_outside_the_rights_is_refused(hub):
    name = hub.device("outside", "device")
    new = Raw(hub, name, 5)
    new.publish("other/a", 1).expect(PUBACK, 0x87, "other/a").publish("other/a", 2).expect(PUBREC, 0x87)
    assert new.publish("other/a", 0).is_open()
    assert Raw(hub, name, 3).publish("other/b", 0).is_open()
    for qos in (1, 2):
        equal(Raw(hub, name, 3).publish("other/c", qos).read(), None)
    hub.trouble(name, "other/c", "no template")
    app = Raw(hub, hub.device("outside-app", "backend"), 5)
    app.publish("devices/d/messages/events", 1).expect(PUBACK, 0x87, "reserved for the hub")


def qos_2_is_stored_once_on_a_connection(hub):
    reader = hub.client(hub.device("twice-app", "backend"))
    reader.subscribe("twice/x")
    writer = Raw(hub, hub.device("twice", "device"), 3)
    for _ in range(2):
        writer.publish("twice/x", 2, b"once").expect(PUBREC, 0)
    equal(writer.send(0x62, b"\0\1").read(), (0x70, b"\0\1"))
    writer.publish("twice/x", 2, b"next")
    reader.expect("twice/x", "once")
    reader.expect("twice/x", "next")


def a_message_that_is_too_large_is_dropped_or_ends_the_connection(hub):
    name, large = hub.device("large", "device"), bytes(2_200_000)
    Raw(hub, name, 5).publish("large/a", 0, large).expect(DISCONNECT, 0x95, "large/a")
    assert Raw(hub, name, 3).publish("large/b", 0, large).is_open()
    equal(Raw(hub, name, 3).publish("large/c", 1, large).read(), None)
    hub.trouble(name, "large/c", "2200000 bytes")
    equal(Raw(hub, hub.device("large-lenient", "unrestricted"), 3).publish("large/d", 1, large).read(), None)


def a_filter_is_refused_with_its_code(hub):
    name = hub.device("filters", "device")
    Raw(hub, name, 3).subscribe("other/#").expect(SUBACK, 0x80)
    new = Raw(hub, name, 5).subscribe("other/#").expect(SUBACK, 0x87, "other/#")
    new.subscribe("$share/g/filters/#").expect(SUBACK, 0x9E, "stream")


def a_malformed_packet_ends_the_connection(hub):
    name = hub.device("malformed", "device")
    for send, code in [
        (lambda raw: raw.publish("malformed/+", 0), 0x90),
        (lambda raw: raw.publish("malformed/\0", 0), 0x81),
        (lambda raw: raw.publish(b"malformed/\xff", 0), 0x81),
        (lambda raw: raw.subscribe("malformed/#/a"), 0x8F),
    ]:
        send(Raw(hub, name, 5)).expect(DISCONNECT, code)
        equal(send(Raw(hub, name, 3)).read(), None)
    Raw(hub, name, 5).publish("malformed/a", 0, properties=b"\3\x23\0\x11").expect(DISCONNECT, 0x94)
    Raw(hub, name, 5).publish("", 0, properties=b"\3\x23\0\1").expect(DISCONNECT, 0x82, "alias")
    Raw(hub, name, 5, keep_alive=1).expect(DISCONNECT, 0x8D)


def the_service_api_names_what_is_wrong(hub):
    def refusal(*arguments, stdin=None):
        return hub.run(*arguments, stdin=stdin, fails=True)

    for profile, cause in [
        ('{"publsh": []}', "publsh"),
        ('{"publish": ["{client}"]}', "{client}"),
        ('{"subscribe": ["#/a"]}', "last level"),
        ('{"desired": "a"}', "must lie within"),
    ]:
        assert cause in refusal("profile", "set", "wrong", "--file", "-", stdin=profile)
    assert "built in" in refusal("profile", "set", "tasmota", "--file", "-", stdin="{}")
    hub.profile("used", subscribe=["used/{device}"])
    name = hub.device("user", "used")
    assert "in use" in refusal("profile", "delete", "used")
    assert "mqtt-topic" in refusal("c2d", "send", name, "x")
    assert "must match a template" in refusal("c2d", "send", name, "x", "--topic", "used/other")
    assert "cannot be used in" in refusal("device", "create", "devices", "--profile", "device")
    assert "unknown profile" in refusal("device", "set-profile", name, "missing")
    hub.run("device", "delete", name)
    hub.run("profile", "delete", "used")


def limits_are_refused_with_quota_exceeded(hub):
    name, app = hub.device("limited", "device"), hub.device("limited-app", "backend")
    hub.run("hub", "set", "mqtt.max_retained_topics=1", "mqtt.max_stream_sessions=0")
    # These two are stored in different documents.
    hub.run("hub", "set", "mqtt.max_subscriptions=1", "mqtt.max_message_bytes=4096")
    Raw(hub, name, 5).publish("limited/c", 0, bytes(5000)).expect(DISCONNECT, 0x95, "limited/c")
    raw = Raw(hub, name, 5).publish("limited/a", 1, retain=True).expect(PUBACK, 0)
    raw.publish("limited/b", 1, retain=True).expect(PUBACK, 0x97, "limited/b")
    raw.publish("limited/" + "x" * 1024, 1).expect(PUBACK, 0x97, "max_topic_bytes")
    raw.publish("limited/a", 1, retain=True).expect(PUBACK, 0)
    raw.subscribe("limited/x", "limited/y").expect(SUBACK, 0x97, "max_subscriptions")
    hub.run("hub", "set", "mqtt.max_subscriptions=default", "mqtt.max_message_bytes=default")
    hub.client(app, client_id="kept", expiry=60, connack=0x97)
    # The limit refuses no client whose profile leaves `offline` unset.
    hub.client(name, client_id="kept", expiry=60).close()
    assert hub.client(name, client_id="kept", clean=False).present
    hub.profile("limited-many", subscribe="limited/#", connections="many")
    many = hub.device("limited-many", "limited-many")
    equal(hub.client(many, client_id="kept", expiry=60).granted.SessionExpiryInterval, 0)
    hub.trouble(many, "max_stream_sessions")
    hub.run("hub", "set", "mqtt.max_retained_topics=10000", "mqtt.max_stream_sessions=default")


def plaintext_needs_the_hubs_consent(hub):
    name = hub.device("clear", "device")
    device = hub.client(name, port=1883)
    device.publish("clear/a")
    hub.client("roost.local/clear", password="x", port=1883, version=3, connack=5)
    hub.run("hub", "set", "mqtt.plaintext=false")
    equal(device.closed(), 0x87)
    hub.client(name, port=1883, connack=0x87)


STORIES = [
    a_connect_is_refused_with_its_code,
    a_right_login_in_mqtt_3_1_is_refused_and_displaces_no_session,
    a_publish_outside_the_rights_is_refused,
    qos_2_is_stored_once_on_a_connection,
    a_message_that_is_too_large_is_dropped_or_ends_the_connection,
    a_filter_is_refused_with_its_code,
    a_malformed_packet_ends_the_connection,
    the_service_api_names_what_is_wrong,
]
IN_TURN = [limits_are_refused_with_quota_exceeded, plaintext_needs_the_hubs_consent]
