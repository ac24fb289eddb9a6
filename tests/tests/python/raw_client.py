"""A client that speaks just enough HTTP, MQTT and AMQP to be accepted or refused."""

import contextlib
import http.client
import re
import socket
import ssl

from dev_cluster import TIMEOUT

UPGRADE = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "A" * 22 + "==",
}


def string(text):
    return len(text).to_bytes(2) + text.encode()


def packet(first, body):
    size = len(body)
    return bytes([first, size] if size < 128 else [first, size & 127 | 128, size >> 7]) + body


def amqp_text(code, text):
    return bytes([code]) + len(text).to_bytes(4) + text.encode()


def amqp_list(descriptor, *fields):
    body = len(fields).to_bytes(4) + b"".join(fields)
    return bytes([0, 0x53, descriptor, 0xD0]) + len(body).to_bytes(4) + body


class RawClient:
    """A connection from the address `source`."""

    def __init__(self, tls, source, node, port=443, sni=None):
        self.node, self.is_framed, self.unread = node, False, b""
        self.socket = socket.create_connection((node, port), TIMEOUT, (source, 0))
        if port != 8600:
            self.socket = tls.wrap_socket(self.socket, server_hostname=sni)

    def request(self, method, path, headers, body=None):
        connection = http.client.HTTPConnection(self.node)
        connection.sock = self.socket
        connection.request(method, path, body, headers)
        return connection

    def upgrade(self, protocol, path="/$iothub/websocket", **headers):
        response = self.request("GET", path, {**UPGRADE, "Sec-WebSocket-Protocol": protocol, **headers}).getresponse()
        self.is_framed = response.status == 101
        return self

    def send(self, data):
        size = bytes([0x80 | len(data)]) if len(data) < 126 else b"\xfe" + len(data).to_bytes(2)
        self.socket.sendall(b"\x82" + size + bytes(4) + data if self.is_framed else data)

    def expect(self, pattern):
        while not (found := re.search(pattern, self.unread, re.DOTALL)):
            data = self.socket.recv(65536)
            assert data, (pattern, self.unread)
            self.unread += data
        self.unread = self.unread[found.end() :]
        return found

    def await_end(self):
        with contextlib.suppress(ConnectionError, ssl.SSLError):
            while (data := self.socket.recv(65536)) and not (self.is_framed and data[0] == 0x88):
                pass

    def connack(self, client_id, user, password):
        self.send(packet(0x10, string("MQTT") + b"\x04\xc2\0\0" + b"".join(map(string, [client_id, user, password]))))
        return self.expect(rb"\x20\x02\0(.)")[1][0]

    def frame(self, kind, body):
        self.send((len(body) + 8).to_bytes(4) + bytes([2, kind, 0, 0]) + body)

    def sasl(self, user, password):
        return self.sasl_code(user, password) == 0

    def sasl_code(self, user, password):
        self.send(b"AMQP\3\1\0\0")
        self.frame(1, amqp_list(0x41, amqp_text(0xB3, "PLAIN"), amqp_text(0xB0, f"\0{user}\0{password}")))
        return self.expect(rb"\0\x53\x44.*?\x50(.)")[1][0]

    def csharp_token_status(self, password):
        """Opens without SASL and puts a token, as the C# device SDK does."""
        null, zero, one, true, false, window = b"\x40", b"\x43", b"\x52\x01", b"\x41", b"\x42", b"\x52\x10"
        self.send(b"AMQP\0\1\0\0")
        self.frame(0, amqp_list(0x10, amqp_text(0xB1, "test")))
        self.expect(rb"\0\x53\x10")
        self.frame(0, amqp_list(0x11, null, zero, window, window))
        cbs = amqp_text(0xB1, "$cbs")
        ends = amqp_list(0x28, cbs), amqp_list(0x29, cbs)
        for handle, role in [(zero, false), (one, true)]:
            self.frame(0, amqp_list(0x12, cbs, handle, role, null, null, *ends, null, null, zero))
        self.frame(0, amqp_list(0x13, zero, window, zero, window, one, zero, window))
        texts = ["operation", "put-token", "type", "azure-devices.net:sastoken"]
        properties = amqp_list(0x74, *(amqp_text(0xB1, text) for text in texts)).replace(b"\xd0", b"\xd1", 1)
        message = properties + b"\0\x53\x77" + amqp_text(0xB1, password)
        self.frame(0, amqp_list(0x14, zero, zero, amqp_text(0xB0, ""), zero, true) + message)
        return int.from_bytes(self.expect(rb"status-code\x71(....)")[1])

    def anonymous_sasl(self, host):
        """Returns the hub's answer, which is empty if it ends the connection instead."""
        self.send(b"AMQP\3\1\0\0")
        self.expect(rb"\0\x53\x40")
        self.frame(1, amqp_list(0x41, amqp_text(0xB3, "ANONYMOUS"), b"\x40", amqp_text(0xB1, host)))
        with contextlib.suppress(ConnectionError, ssl.SSLError):
            return self.socket.recv(65536)
        return b""

    def attach(self, password, address):
        """Returns whether a sending link gets credit."""
        if not self.sasl("user", password):
            return False
        null, zero, window = b"\x40", b"\x43", b"\x52\x10"
        self.send(b"AMQP\0\1\0\0")
        self.frame(0, amqp_list(0x10, amqp_text(0xB1, "test")))
        self.frame(0, amqp_list(0x11, null, zero, window, window))
        ends = amqp_list(0x28), amqp_list(0x29, amqp_text(0xB1, address))
        self.frame(0, amqp_list(0x12, amqp_text(0xB1, "link"), zero, b"\x42", null, null, *ends, null, null, zero))
        return self.expect(rb"\0\x53([\x13\x16])")[1] == b"\x13"
