"""Each listener warns of a client that it closes for a protocol error, with the cause and the client's address."""

import contextlib
import os
import socket
import ssl
import struct
import sys

from dev_cluster import token
from plain.harness import TIMEOUT, Hub, run_stories, until

MQTT, AMQP, HTTPS = 8883, 5671, 443


def dial(hub, port, *alpn):
    trust = ssl.create_default_context(cafile=hub.ca)
    if alpn:
        trust.set_alpn_protocols(alpn)
    connection = socket.create_connection((hub.nodes[0], port), TIMEOUT)
    return trust.wrap_socket(connection, server_hostname=hub.nodes[0], do_handshake_on_connect=not alpn)


def expect_warning(hub, connection, data, *words):
    words = ("WARN", "{}:{}".format(*connection.getsockname()), *words)
    with contextlib.suppress(ssl.SSLError):
        connection.sendall(data)

    def is_logged():
        lines = (hub.folder / "node-1.log").read_text().splitlines()
        return any(all(word in line for word in words) for line in lines)

    until(f"a line with {words}", is_logged)
    connection.close()


def connect(*strings, level=4):
    body = b"\0\4MQTT" + bytes([level, 0xC2, 0, 60]) + b"\0" * (level == 5)
    body += b"".join(struct.pack(">H", len(text)) + text.encode() for text in strings)
    length = [len(body)] if len(body) < 128 else [len(body) & 127 | 128, len(body) >> 7]
    return bytes([0x10, *length]) + body


def request(hub, line, *headers):
    return "\r\n".join([f"{line} HTTP/1.1", f"Host: {hub.nodes[0]}", *headers, "\r\n"]).encode()


def upgrade(hub, protocol):
    headers = ["Upgrade: websocket", "Connection: Upgrade", "Sec-WebSocket-Version: 13"]
    headers += [f"Sec-WebSocket-Key: {'A' * 22}==", f"Sec-WebSocket-Protocol: {protocol}"]
    return request(hub, "GET /$iothub/websocket", *headers)


def an_invalid_connect_names_its_client(hub):
    name = f"{hub.nodes[0]}/lamp/?api-version=2021-04-12"
    expect_warning(hub, dial(hub, MQTT), connect("lamp\0", name, "x"), 'id="lamp', "NUL")
    expect_warning(hub, dial(hub, MQTT), connect("lamp", name, "x", level=5), 'id="lamp"', "set it to 3.1.1")


def a_registration_ends_with_its_cause(hub):
    key = "A" * 44
    enrollment = {"registrationId": "lamp", "attestation": {"type": "symmetricKey"}}
    enrollment["attestation"]["symmetricKey"] = {"primaryKey": key, "secondaryKey": key}
    hub.rest("PUT", "/enrollments/lamp?api-version=2021-10-01", enrollment)
    scope = next(word for word in hub.run("provisioning", "show").split() if word.startswith("0rs"))
    resource = f"{scope}/registrations/lamp"
    login = connect("lamp", f"{resource}/api-version=2019-03-31", token(resource, key, "registration"))
    for packet, cause in [(login, "one CONNECT"), (b"\x32\xff\xff\x7f\0\1a\0\1", "bytes; at most")]:
        connection = dial(hub, MQTT)
        connection.sendall(login)
        assert connection.recv(4) == b"\x20\2\0\0"
        expect_warning(hub, connection, packet, 'id="lamp"', cause)


def invalid_tls_is_reported(hub):
    for port, cause in [(MQTT, "decrypt"), (AMQP, "invalid TLS data"), (HTTPS, "invalid TLS data")]:
        connection = dial(hub, port)
        os.write(connection.fileno(), b"\x17\3\3\0\x20" + b"x" * 32)
        expect_warning(hub, connection, b"", cause)
    expect_warning(hub, dial(hub, HTTPS, "h2"), b"x", "ALPN")


def invalid_http_and_web_sockets_are_reported(hub):
    owner = dict(part.split("=", 1) for part in hub.owner.split(";"))
    authorization = token(owner["HostName"], owner["SharedAccessKey"], "iothubowner")
    hub.run("device", "create", "lamp")
    headers = [f"Authorization: {authorization}", "Transfer-Encoding: chunked"]
    chunked = request(hub, "POST /devices/lamp/messages/events", *headers)
    expect_warning(hub, dial(hub, HTTPS), chunked + b"zz\r\n", "chunked")
    expect_warning(hub, dial(hub, HTTPS), upgrade(hub, "wamp"), "Sec-WebSocket-Protocol")
    for frame, cause in [(b"\x81\x81\0\0\0\0x", "text frame"), (b"\x82\1x", "unmasked")]:
        connection = dial(hub, HTTPS)
        connection.sendall(upgrade(hub, "mqtt"))
        assert b" 101 " in connection.recv(4096)
        expect_warning(hub, connection, frame, cause)


def frames_before_an_invalid_one_are_read(hub):
    def masked(opcode, payload):
        length = bytes([0x80 | len(payload)]) if len(payload) < 126 else struct.pack(">BH", 0xFE, len(payload))
        return bytes([0x80 | opcode]) + length + bytes(4) + payload

    owner = dict(part.split("=", 1) for part in hub.owner.split(";"))
    hub.run("device", "create", "closing")
    password = token(owner["HostName"], owner["SharedAccessKey"], "iothubowner")
    connection = dial(hub, HTTPS)
    connection.sendall(upgrade(hub, "mqtt"))
    assert b" 101 " in connection.recv(4096)
    connection.sendall(masked(2, connect("closing", f"{hub.nodes[0]}/closing/?api-version=2021-04-12", password)))
    assert connection.recv(4096).endswith(b"\x20\2\0\0")
    topic = b"devices/closing/messages/events/"
    publish = struct.pack(">H", len(topic)) + topic + b"last words"
    # Paho for Java closes with its code as text.
    connection.sendall(masked(2, bytes([0x30, len(publish)]) + publish) + masked(8, b"1000"))
    until("the message", lambda: "last words" in hub.run("telemetry", "closing", "--json"))


def invalid_amqp_is_reported(hub):
    def frame(descriptor, *fields):
        body = b"".join(fields)
        body = bytes([0, 0x53, descriptor, 0xC0, len(body) + 1, len(fields)]) + body
        return struct.pack(">IBBH", len(body) + 8, 2, 0, 0) + body

    expect_warning(hub, dial(hub, AMQP), b"AMQP\0\0\x09\1", r"AMQP\x00\x00\t\x01")
    null, zero, nine = b"\x40", b"\x43", b"\x52\x09"
    frames = [frame(0x10, b"\xa1\1c"), frame(0x11, null, zero, nine, nine), frame(0x16, nine)]
    expect_warning(hub, dial(hub, AMQP), b"".join([b"AMQP\0\1\0\0", *frames]), "handle 9")


if __name__ == "__main__":
    stories = [
        an_invalid_connect_names_its_client,
        a_registration_ends_with_its_cause,
        invalid_tls_is_reported,
        invalid_http_and_web_sockets_are_reported,
        frames_before_an_invalid_one_are_read,
        invalid_amqp_is_reported,
    ]
    with contextlib.closing(Hub(*sys.argv[1:4], "--nodes", "1")) as hub:
        run_stories(hub, [], stories, sys.argv[4:])
