#!/usr/bin/env python3
"""What the provisioning clients for C#, Java and IoT Edge send and rely on, on the wire; in a cluster of its own."""

import argparse
import json
import queue
import socket
import ssl
import struct
import time
from concurrent.futures import ThreadPoolExecutor

import paho.mqtt.client as mqtt
from dev_cluster import TIMEOUT, DevCluster, sign, token, until
from provisioning_client import Device, Hub
from provisioning_hubs import Webhook

JAVA = "com.microsoft.azure.sdk.iot.dps.dps-device-client/2.1.3"
NULL, TRUE, FALSE = b"\x40", b"\x41", b"\x42"


def sized(code, data):
    return bytes([code]) + struct.pack(">I", len(data)) + data


def uint(number):
    return b"\x70" + struct.pack(">I", number)


def string(text):
    return sized(0xB1, text.encode())


def described(descriptor, *fields, code=0xD0):
    return b"\x00\x53" + bytes([descriptor]) + compound(code, fields)


def compound(code, items):
    return sized(code, struct.pack(">I", len(items)) + b"".join(items))


def frame(body, kind=0):
    return struct.pack(">IBBH", 8 + len(body), 2, kind, 0) + body


class Story:
    def __init__(self, given):
        self.cluster = DevCluster(given.roost, given.folder)
        self.hub = Hub(self.cluster.owner, self.cluster.nodes[0], given.roost)
        self.scope = self.hub.call("GET", "/admin/provisioning")["idScope"]
        self.tls = ssl.create_default_context(cafile=self.cluster.ca)

    def group(self, name, **fields):
        key = self.hub.call("PUT", f"/enrollmentGroups/{name}", fields)["attestation"]["symmetricKey"]["primaryKey"]
        return lambda device: Device(self.hub.via, self.scope, device, sign(key, device))

    def logged(self, *words):
        lines = (self.cluster.folder / "node-1.log").read_text().splitlines()
        return any(all(word in line for word in words) for line in lines)

    def replacement(self):
        disabled = {"provisioningStatus": "disabled"}
        for kind in ["enrollments", "enrollmentGroups"]:
            path = f"/{kind}/unknown-{kind}"
            stored = self.hub.call("PUT", path, disabled)
            code, message = self.hub.refusal("PUT", path, {})
            assert code == 409000 and "If-Match" in message, message
            assert self.hub.call("GET", path)["provisioningStatus"] == "disabled"
            self.hub.call("PUT", path, {}, If_Match=stored["etag"])
            assert self.hub.refusal("PUT", path, {}, If_Match=stored["etag"])[0] == 412001
            assert self.hub.refusal("PUT", path, stored)[0] == 409000
            self.hub.call("PUT", path, self.hub.call("GET", path))
            self.hub.call("PUT", f"/{kind}/new", {})
            self.hub.roost("enrollment", "disable", f"unknown-{kind}")
            self.hub.roost("enrollment", "import", "-", text=json.dumps(stored))
        assert json.loads(self.hub.roost("provisioning", "set", "--require-if-match", "--json"))["requireIfMatch"]
        assert self.hub.refusal("PATCH", "/admin/provisioning", {"requireIfMatch": False})[0] == 400004

    def fields(self):
        for url, shown in [("https://hook.invalid", None), ("https://Hook.invalid?a=b", "https://Hook.invalid?****")]:
            self.hub.call("PUT", "/enrollments/url", {"customAllocationDefinition": {"webhookUrl": url}})
            stored = self.hub.call("GET", "/enrollments/url")
            assert stored["customAllocationDefinition"]["webhookUrl"] == (shown or url), stored
            self.hub.call("PUT", "/enrollments/url", stored)
            assert url in self.hub.roost("enrollment", "export", "-")
            self.hub.call("DELETE", "/enrollments/url")
        self.hub.call("PUT", "/enrollments/policy", {"a": 1, "credentialPolicyName": "default"})
        until("the warning", lambda: self.logged("`credentialPolicyName` is not supported"))

    def alias(self):
        self.hub.roost("hub", "set", f"aliases=old.example,192.0.2.7,{self.hub.via}")
        assert self.group("moving")("mover").register()["assignedHub"] == self.hub.via

    def connect(self, device, version, password=None):
        """Returns a function that sends a request over MQTT, and returns the status and the document."""
        responses, client = queue.Queue(), mqtt.Client(device.name)
        name = f"{self.scope}/registrations/{device.name}/api-version=2019-03-31&ClientVersion={version}"
        client.username_pw_set(name, password or device.token())
        client.tls_set_context(self.tls)
        client.on_message = lambda _client, _data, message: responses.put(message)
        client.connect(device.host, 8883)
        client.loop_start()

        def request(topic):
            client.publish(f"$dps/registrations/{topic}", qos=1)
            message = responses.get(timeout=TIMEOUT)
            return int(message.topic.split("/")[3]), json.loads(message.payload)

        return request

    def poll_over_mqtt(self, device, operation, version):
        return self.connect(device, version)(f"GET/iotdps-get-operationstatus/?$rid=1&operationId={operation}")[1]

    def poll_over_https(self, device, operation, agent):
        device.session.headers["User-Agent"] = agent
        return device.request("GET", f"/operations/{operation}").json()

    def poll_over_amqp(self, device, operation, agent):
        address = f"{self.scope}/registrations/{device.name}"
        link = self.tls.wrap_socket(socket.create_connection((device.host, 5671), TIMEOUT), server_hostname=device.host)
        reader = link.makefile("rb")

        def receive(descriptor):
            while True:
                head = reader.read(8)
                body = b"" if head.startswith(b"AMQP") else reader.read(struct.unpack(">I", head[:4])[0] - 8)
                if body[:3] == bytes([0, 0x53, descriptor]):
                    return body

        def attach(handle, role):
            ends = described(0x28, string(address)), described(0x29, string(address))
            properties = compound(0xD1, [sized(0xB3, b"com.microsoft:client-version"), string(agent)])
            start = string(str(handle)), uint(handle), role, NULL, NULL
            return frame(described(0x12, *start, *ends, NULL, NULL, uint(0), NULL, NULL, NULL, properties))

        login = sized(0xB0, f"\0{address}\0{device.token()}".encode())
        link.sendall(b"AMQP\3\1\0\0" + frame(described(0x41, sized(0xB3, b"PLAIN"), login), kind=1))
        receive(0x44)
        link.sendall(b"AMQP\0\1\0\0" + frame(described(0x10, string("test"))))
        link.sendall(frame(described(0x11, NULL, uint(0), uint(9), uint(9))) + attach(0, FALSE) + attach(1, TRUE))
        receive(0x13)
        link.sendall(frame(described(0x13, *map(uint, [0, 9, 0, 9, 1, 0, 9]))))
        request = ["iotdps-operation-type", "iotdps-get-operationstatus", "iotdps-operation-id", operation]
        message = described(0x74, *map(string, request), code=0xD1) + b"\x00\x53\x77" + NULL
        link.sendall(frame(described(0x14, uint(0), uint(0), sized(0xB0, b"1"), uint(0)) + message))
        body = receive(0x14)
        return json.loads(body[body.index(b'{"operationId"') :])

    def payloads(self):
        webhook, text = Webhook(), '{"a":"b"}'
        webhook.answer = lambda call: {
            "iotHubHostName": self.hub.via,
            "payload": call["deviceRuntimeContext"]["payload"],
        }
        definition = {"webhookUrl": webhook.url}
        device = self.group("echo", allocationPolicy="custom", customAllocationDefinition=definition)("java")
        for sent, for_java in [(text, {"a": "b"}), ("[1]", "[1]"), ({"inner": text}, {"inner": text})]:
            operation = device.begin(payload=sent)
            device.finish(operation)
            assert webhook.calls[-1][1]["deviceRuntimeContext"]["payload"] == sent
            for poll, java in [
                (self.poll_over_https, JAVA),
                (self.poll_over_amqp, JAVA),
                (self.poll_over_mqtt, "2019-03-31"),
            ]:
                for agent, expected in [(java, for_java), ("1.10.0", sent)]:
                    state = poll(device, operation, agent)["registrationState"]
                    assert state["payload"] == expected, (poll, agent, state)

    def rate_limit(self):
        """Tokens last less than the last devices wait."""
        member, seconds = self.group("crowd"), 5
        self.hub.roost("hub", "set", "throttle.connects_per_second=1")

        def register(number):
            device = member(f"crowd-{number}")
            started = time.time()
            if number % 2:
                device.seconds = seconds
                return device.register()["status"], time.time() - started
            short = token(f"{self.scope}/registrations/{device.name}", device.key, "registration", seconds)
            request = self.connect(device, "1.10.0", short)
            status, document = request("PUT/iotdps-register/?$rid=1")
            assert status == 202, document
            status, document = request(f"GET/iotdps-get-operationstatus/?$rid=2&operationId={document['operationId']}")
            assert status == 200, document
            return document["status"], time.time() - started

        with ThreadPoolExecutor(10) as pool:
            results = list(pool.map(register, range(10)))
        assert {status for status, _ in results} == {"assigned"}, results
        assert max(waited for _, waited in results) > seconds, results
        late = member("late")
        late.seconds = -2
        assert late.request("PUT", "/register", json={}).status_code == 401


def main():
    parser = argparse.ArgumentParser()
    for option in ["--folder", "--roost"]:
        parser.add_argument(option, required=True)
    story = Story(parser.parse_args())
    for phase in [story.replacement, story.fields, story.alias, story.payloads, story.rate_limit]:
        print(phase.__name__, flush=True)
        phase()


if __name__ == "__main__":
    main()
