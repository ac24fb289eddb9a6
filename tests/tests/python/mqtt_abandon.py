#!/usr/bin/env python3
"""A device that acknowledges cloud-to-device messages in another order than they came in, and abandons some.

It abandons as the device SDK for C does: it sends no PUBACK. When it has got everything, it connects once more
and acknowledges what it gets then. Prints both lists of messages as JSON, and what came again although it was acknowledged.
The body of a message is its number.
"""

import argparse
import json
import queue
import threading

import paho.mqtt.client as mqtt

PATIENCE = 60  # seconds
GROUP = 4  # messages that are acknowledged together, the last one first


class Device(mqtt.Client):
    """Acknowledges a message when it is told to."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        super().__init__(arguments.id, clean_session=False, reconnect_on_failure=False)
        self.username_pw_set(arguments.username, arguments.password)
        self.tls_set(arguments.ca)
        self.received: queue.Queue = queue.Queue()
        self.subscribed = threading.Event()
        self.ended = False
        filter_ = f"devices/{arguments.id}/messages/devicebound/#"
        self.on_connect = lambda *_: self.subscribe(filter_, qos=1)
        self.on_subscribe = lambda *_: self.subscribed.set()
        self.on_message = lambda _, __, message: self.received.put(message)
        self.on_disconnect = self._ended
        self.connect(arguments.host, 8883)
        self.loop_start()

    def _ended(self, *_: object) -> None:
        self.ended = True
        self.received.put(None)

    def _send_puback(self, mid: int) -> int:
        """paho calls this as soon as a message is there."""
        return mqtt.MQTT_ERR_SUCCESS

    def acknowledge(self, message: mqtt.MQTTMessage) -> None:
        super()._send_puback(message.mid)

    def next(self) -> mqtt.MQTTMessage:
        message = self.received.get(timeout=PATIENCE)
        if message is None:
            raise SystemExit("the hub has closed the connection")
        return message

    def leave(self) -> None:
        # A resumed session brings its messages before the SUBACK. A socket that is closed with something unread
        # is reset, and the kernel drops the PUBACKs that it has not sent yet.
        if not self.subscribed.wait(PATIENCE):
            raise SystemExit("the hub has not answered the subscription")
        if self.ended:
            raise SystemExit("the hub has closed the connection")
        self.disconnect()
        self.loop_stop()


def described(message: mqtt.MQTTMessage) -> dict:
    return {"body": message.payload.decode(), "id": message.mid, "dup": bool(message.dup)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ["host", "ca", "id", "username", "password"]:
        parser.add_argument(f"--{name}", required=True)
    parser.add_argument("--count", type=int, required=True)
    parser.add_argument("--abandon-each", type=int, required=True, help="one of so many")
    arguments = parser.parse_args()

    device = Device(arguments)
    first, group, abandoned, acknowledged, again = [], [], set(), set(), []
    while len(abandoned) + len(acknowledged) < arguments.count:
        message = device.next()
        body = message.payload.decode()
        first.append(described(message))
        if body in acknowledged:
            again.append(body)
        elif int(body) % arguments.abandon_each == 0:
            abandoned.add(body)
        else:
            group.append(message)
        if len(group) == GROUP or len(abandoned) + len(acknowledged) + len(group) == arguments.count:
            while group:
                message = group.pop()
                device.acknowledge(message)
                acknowledged.add(message.payload.decode())
    device.leave()

    device = Device(arguments)
    second = []
    for _ in abandoned:
        message = device.next()
        second.append(described(message))
        device.acknowledge(message)
    device.leave()
    print(json.dumps({"first": first, "second": second, "again": again}))


if __name__ == "__main__":
    main()
