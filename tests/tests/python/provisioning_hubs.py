#!/usr/bin/env python3
"""Linked hubs, the webhook, changes of hubs while nodes are killed, and a restored copy; in a cluster of its own."""

import argparse
import http.server
import json
import os
import re
import signal
import threading

from dev_cluster import TIMEOUT, DevCluster, sign, until
from provisioning_client import Device, Hub

SCOPE = "0ne0099C5CB"


class Webhook(http.server.ThreadingHTTPServer):
    """Answers with `answer(request)`: a document, or a status."""

    def __init__(self):
        self.calls, self.answer = [], None
        super().__init__(("127.0.0.1", 0), WebhookHandler)
        self.url = f"http://127.0.0.1:{self.server_port}/allocate?code=secret"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, _request, _address):
        """A killed node reads no answer."""


class WebhookHandler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.calls.append((self.path, request))
        answer = self.server.answer(request)
        self.send_response(answer if isinstance(answer, int) else 200)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    def log_message(self, *_):
        pass


class Story:
    def __init__(self, given):
        self.cluster = DevCluster(given.roost, given.folder)
        self.first = Hub(self.cluster.owner, self.cluster.nodes[0], given.roost)
        self.cluster.run("cluster", "key")
        self.cluster.run("hub", "create", "north.test", "--partitions", "2")
        self.north = self.hub("north.test")
        self.webhook = Webhook()
        self.first.roost("provisioning", "set", "--id-scope", SCOPE)
        self.home = self.first.call("GET", "/admin/provisioning")["hostName"]

    def hub(self, name):
        return Hub(self.cluster.recover("--hub", name), self.first.via, self.cluster.binary)

    def group(self, name, *options):
        created = json.loads(self.first.roost("enrollment", "create", name, "--group", "--json", *options))
        key = created["attestation"]["symmetricKey"]["primaryKey"]
        return lambda device: Device(self.first.via, SCOPE, device, sign(key, device))

    def assign(self, name, **fields):
        self.webhook.answer = lambda _: {"iotHubHostName": name, **fields}

    def status(self, device):
        """The status of its identity in the first hub and in the other one."""
        return [(hub.find(f"/devices/{device.name}") or {}).get("status") for hub in [self.first, self.north]]

    def links(self):
        assert self.north.refusal("PATCH", "/admin/provisioning", {"idScope": SCOPE.lower()})[0] == 409000
        reader = self.north.call("GET", "/admin/policies/registryRead")["primaryKey"]
        for text in [
            self.first.connection_string,
            f"HostName=north.test;SharedAccessKeyName=registryRead;SharedAccessKey={reader}",
        ]:
            assert (
                self.first.refusal("PUT", "/admin/provisioning/links/north.test", {"connectionString": text})[0]
                == 400004
            )
        self.link()
        member = self.group("spread")
        devices = [member(f"spread-{number}") for number in range(12)]
        states = [device.register() for device in devices]
        assert {state["assignedHub"] for state in states} == {self.home, "north.test"}, states
        for device, state in zip(devices, states, strict=True):
            assert self.status(device) == (
                ["enabled", None] if state["assignedHub"] == self.home else [None, "enabled"]
            )
            assert device.register() == state, "a device that registers at every boot writes nothing"

    def link(self):
        key = self.north.call("PUT", "/admin/policies/link", {"rights": "RegistryWrite, ServiceConnect"})["primaryKey"]
        text = f"HostName=north.test;SharedAccessKeyName=link;SharedAccessKey={key}"
        self.first.roost("provisioning", "link", "north.test", "--target-connection-string", "-", text=text)

    def moves(self):
        self.member = self.group("hooked", "--webhook", self.webhook.url, "--twin", '{"tags":{"from":"group"}}')
        device = self.member("pump")
        self.assign(self.home, payload={"site": 7}, initialTwin={"tags": {"from": "webhook"}})
        state = device.register(payload={"model": "P7"})
        assert (state["substatus"], state["payload"]) == ("initialAssignment", {"site": 7}), state
        path, request = self.webhook.calls[-1]
        assert (
            path == "/allocate?code=secret"
            and "secret" not in json.dumps(request)
            and "primaryKey" not in json.dumps(request)
        )
        assert request["deviceRuntimeContext"] == {
            "registrationId": "pump",
            "symmetricKey": {},
            "payload": {"model": "P7"},
        }
        assert (
            request["linkedHubs"] == [self.home, "north.test"]
            and request["enrollmentGroup"]["enrollmentGroupId"] == "hooked"
        )

        module = self.first.call("PUT", "/devices/pump/modules/filter", {"deviceId": "pump", "moduleId": "filter"})
        self.first.call("PATCH", "/twins/pump/modules/filter", {"properties": {"desired": {"level": 3}}})
        before = self.first.call("PATCH", "/twins/pump", {"properties": {"desired": {"interval": 5}}})
        self.assign("north.test", initialTwin={"tags": {"from": "too late"}})
        assert device.register()["substatus"] == "deviceDataMigrated"
        assert self.webhook.calls[-1][1]["deviceRuntimeContext"]["currentIotHubHostName"] == self.home
        after = self.north.call("GET", "/twins/pump")
        assert (after["tags"], after["properties"]["desired"]) == (
            {"from": "webhook"},
            before["properties"]["desired"],
        ), after
        assert self.north.call("GET", "/devices/pump/modules/filter")["authentication"] == module["authentication"]
        assert self.north.call("GET", "/twins/pump/modules/filter")["properties"]["desired"]["level"] == 3
        assert self.status(device) == [None, "enabled"]

        for answer in [
            500,
            {"iotHubHostName": "elsewhere.test"},
            {},
            {"iotHubHostName": self.home, "payload": "x" * 200_000},
        ]:
            self.webhook.answer = lambda _, answer=answer: answer
            state = device.register()
            assert (state["status"], state["errorCode"], state["errorMessage"]) == (
                "failed",
                400207,
                "the allocation webhook failed",
            )
        assert "more than" in self.first.call("GET", "/registrations/pump")["errorMessage"]
        failures = "/admin/events?from=earliest&category=Provisioning&text=400207"
        until("the failure in the feed", lambda: self.first.call("GET", failures)["operations"])

        # A move that fails gives the old identity back.
        self.first.call("PUT", "/devices/pump", {"deviceId": "pump"})
        self.assign(self.home)
        assert device.register()["errorCode"] == 409000 and self.status(device) == ["enabled", "enabled"]
        self.first.roost("provisioning", "set", "--overwrite")
        assert device.register()["status"] == "assigned" and self.status(device) == ["enabled", None]

        for policy, hub, substatus in [
            ("reset", "north.test", "deviceDataReset"),
            ("never", self.home, "initialAssignment"),
        ]:
            device = self.group(policy, "--hubs", self.home, "--reprovision", policy, "--twin", '{"tags":{"a":1}}')(
                f"{policy}-1"
            )
            device.register()
            self.first.call("PATCH", f"/twins/{device.name}", {"tags": {"a": 2}})
            path = f"/enrollmentGroups/{policy}"
            self.first.call("PUT", path, {**self.first.call("GET", path), "iotHubs": ["north.test"]})
            state = device.register()
            assert (state["assignedHub"], state["substatus"]) == (hub, substatus), state
        assert self.north.call("GET", "/twins/reset-1")["tags"] == {"a": 1}

    def writes_during_a_move(self):
        """What the old hub has acknowledged is in the twin that arrives."""

        def patch(name, number):
            return self.first.request("PATCH", f"/twins/{name}", {"tags": {"n": number}}).ok

        def bulk(name, number):
            line = {"id": name, "importMode": "updateTwin", "tags": {"n": number}}
            return self.first.request("POST", "/devices", [line]).ok

        for status in ["enabled", "disabled"]:
            for change in [patch, bulk]:
                self.write_while_moving(f"busy-{status}-{change.__name__}", status, change)

    def write_while_moving(self, name, status, change):
        self.assign(self.home)
        device, acknowledged = self.member(name), []
        device.register()
        identity = self.first.call("GET", f"/devices/{name}")
        assert self.first.request("PUT", f"/devices/{name}", {**identity, "status": status}, **{"If-Match": "*"}).ok

        def write():
            while change(name, len(acknowledged) + 1):
                acknowledged.append(len(acknowledged) + 1)

        writer = threading.Thread(target=write)
        writer.start()
        until("a write", lambda: acknowledged)
        self.assign("north.test")
        assert device.register()["substatus"] == "deviceDataMigrated"
        writer.join()
        assert self.north.call("GET", f"/twins/{name}")["tags"]["n"] >= acknowledged[-1]
        assert self.status(device) == [None, status]

    def disabled_during_a_move(self):
        self.assign(self.home)
        device, answers = self.member("stolen"), []
        device.register()

        def disable():
            while (read := self.first.find("/devices/stolen") or {}).get("status") == "enabled":
                pass
            # What was read has the status reason of the move.
            body = {**read, "deviceId": "stolen", "status": "disabled"}
            answers.append(self.first.request("PUT", "/devices/stolen", body, **{"If-Match": "*"}).ok)

        operator = threading.Thread(target=disable, daemon=True)
        operator.start()
        self.assign("north.test")
        device.register()
        operator.join()
        assert self.status(device) == [None, "disabled" if answers[0] else "enabled"]

    def gateway_of_another_group(self):
        gateway = self.group("gateways", "--hubs", self.home, "--edge")("gateway")
        assert gateway.register()["status"] == "assigned"
        before = self.first.call("GET", "/devices/gateway")["authentication"]
        for name, hub in [("sensors", self.home), ("sensors-north", "north.test")]:
            assert self.group(name, "--hubs", hub)("gateway").register()["errorCode"] == 409000
        assert self.first.call("GET", "/devices/gateway")["authentication"] == before

    def ended_link(self):
        self.north.call("DELETE", "/admin/policies/link")
        self.assign("north.test")
        device = self.member("pump")
        assert device.register()["errorCode"] == 400209 and self.status(device) == ["enabled", None]
        assert "ended" in self.first.roost("provisioning", "show")
        device = self.group("only-north", "--hubs", "north.test")("lost")
        self.first.roost("provisioning", "unlink", "north.test")
        assert device.register()["errorCode"] == 400208
        self.first.roost("enrollment", "disable", "only-north")
        self.link()

    def confined_webhook(self):
        """A further hub's webhook may not be on the loopback, at the node that has the default networks again."""
        created = self.north.call(
            "PUT", "/enrollments/local", {"customAllocationDefinition": {"webhookUrl": self.webhook.url}}
        )
        scope, calls = self.north.call("GET", "/admin/provisioning")["idScope"], len(self.webhook.calls)
        state = Device(
            self.cluster.nodes[2], scope, "local", created["attestation"]["symmetricKey"]["primaryKey"]
        ).register()
        assert (state["errorCode"], len(self.webhook.calls)) == (400207, calls), state

    def kill_during_moves(self, node, target, is_polled):
        """Kills the node that runs the moves of many devices, whose webhook calls have returned one after the other.
        It leads partitions, and the operations are at all kinds of steps."""
        survivor = next(address for number, address in enumerate(self.cluster.nodes, 1) if number != node)
        self.first.via = self.north.via = survivor
        devices, gate = [self.member(f"mover-{number}") for number in range(16)], threading.Semaphore(0)
        self.webhook.answer = lambda _: gate.acquire(timeout=TIMEOUT) and {"iotHubHostName": target}
        for device in devices:
            device.host = self.cluster.nodes[node - 1]
        operations = [device.begin() for device in devices]
        assert devices[0].begin() == operations[0], "a second request joins the open operation"
        old = self.first if target == "north.test" else self.north
        for _ in devices:
            gate.release()
            if any(one["status"] == "disabled" for one in old.call("GET", "/devices")):
                break
        os.kill(self.cluster.pids[node - 1], signal.SIGKILL)
        self.assign(target)
        for device, operation in zip(devices, operations, strict=True):
            device.host = survivor
            if not is_polled:
                until(
                    "the leader",
                    lambda name=device.name: self.first.call("GET", f"/registrations/{name}")["status"] != "assigning",
                )
            state = device.finish(operation)
            assert (state["assignedHub"], state["substatus"]) == (target, "deviceDataMigrated"), state
            assert self.status(device) == ([None, "enabled"] if target == "north.test" else ["enabled", None])
            twin = (self.north if target == "north.test" else self.first).call("GET", f"/twins/{device.name}")
            assert (twin["tags"], twin["properties"]["desired"]["own"]) == ({"from": "group"}, device.name), twin
        config = self.cluster.folder / f"node-{node}.toml"
        config.write_text(re.sub(r"denied_networks = \[.*?\]", "", config.read_text(), flags=re.S))
        self.cluster.start(node - 1)
        self.cluster.run("cluster", "status", "--wait", "90s")

    def kills(self):
        self.assign(self.home)
        for number in range(16):
            self.member(f"mover-{number}").register()
            self.first.call("PATCH", f"/twins/mover-{number}", {"properties": {"desired": {"own": f"mover-{number}"}}})
        self.kill_during_moves(2, "north.test", is_polled=True)
        self.kill_during_moves(3, self.home, is_polled=False)

    def restored_copy(self):
        """A copy has all enrollments, and takes no devices from the original."""
        device = self.group("kept", "--hubs", self.home)("kept-1")
        self.first.call("PUT", "/enrollments/single", {})
        state = device.register()
        self.cluster.run("backup", self.cluster.folder / "first.backup")
        self.cluster.run("restore", self.cluster.folder / "first.backup", "--cluster", "--name", "copy.test")
        copy = self.hub("copy.test")
        for path in ["/enrollmentGroups/kept/attestationmechanism", "/enrollments/single/attestationmechanism"]:
            assert copy.call("POST", path) == self.first.call("POST", path)
        assert copy.call("GET", "/admin/provisioning")["shadowedBy"] and device.register() == state
        assert "ended" in copy.roost("provisioning", "show"), "it must not move the devices of linked hubs"
        self.first.roost("provisioning", "set", "--id-scope", "0other")
        assert copy.call("GET", "/registrations/kept-1")["assignedHub"] == "copy.test"
        assert device.register()["assignedHub"] == "copy.test"


def main():
    parser = argparse.ArgumentParser()
    for option in ["--folder", "--roost"]:
        parser.add_argument(option, required=True)
    story = Story(parser.parse_args())
    try:
        story.links()
        story.gateway_of_another_group()
        story.moves()
        story.writes_during_a_move()
        story.disabled_during_a_move()
        story.ended_link()
        story.kills()
        story.confined_webhook()
        story.restored_copy()
    finally:
        story.cluster.close()


if __name__ == "__main__":
    main()
