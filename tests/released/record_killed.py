#!/usr/bin/env python3
"""Records a killed cluster of three nodes, whose data is only in its logs.

record_killed.py ROOST FIRST_ADDRESS killed.tar.gz

The same changes are made twice. Node 1 is killed after the first round, and the other nodes after the second.
"""

import base64
import hashlib
import hmac
import json
import os
import signal
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

KEY = base64.b64encode(b"the key of every recorded device").decode()
AUTHENTICATION = {"type": "sas", "symmetricKey": {"primaryKey": KEY, "secondaryKey": KEY}}
PASSWORD = "stored-password-of-a-release"
TEN_YEARS = 10 * 365 * 86400
PARTITIONS = 2


def until(what: str, is_done: Callable[[], object]) -> None:
    deadline = time.monotonic() + 90
    while not is_done():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.2)


def token(resource: str, key: str) -> str:
    scope, expiry = urllib.parse.quote(resource, safe=""), int(time.time()) + 3600
    signature = base64.b64encode(hmac.digest(base64.b64decode(key), f"{scope}\n{expiry}".encode(), hashlib.sha256))
    return f"SharedAccessSignature sr={scope}&sig={urllib.parse.quote(signature, safe='')}&se={expiry}"


class Hub:
    """A client of node 2, and the paths and queries whose responses are recorded."""

    def __init__(self, binary: str, data: Path) -> None:
        manifest = json.loads((data / "dev.json").read_text())
        self.binary, self.ca = binary, data / "ca.pem"
        self.pids: list[int] = [node["pid"] for node in manifest["nodes"]]
        self.host: str = manifest["nodes"][1]["address"]
        self.owner: str = manifest["connection_strings"]["iothubowner"].replace(manifest["hostname"], self.host)
        self.tls = ssl.create_default_context(cafile=self.ca)
        self.requests = [f"/messages/events/partitions/{p}?from=earliest&max=1000" for p in range(PARTITIONS)]

    def call(self, method: str, path: str, body: object = None) -> Any:
        authorization = token(self.host, self.owner.split("SharedAccessKey=")[1]) + "&skn=iothubowner"
        headers = {"Content-Type": "application/json", "Authorization": authorization}
        if method == "DELETE":
            headers["If-Match"] = "*"
        content = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"https://{self.host}{path}", content, headers, method=method)
        with urllib.request.urlopen(request, context=self.tls, timeout=60) as response:
            return json.loads(response.read() or "null")

    def read(self, request: str) -> Any:
        if request.startswith("/"):
            return self.call("GET", request)
        return self.call("POST", "/devices/query", {"query": request})

    def run(self, line: str, *more: str, stdin: str = "") -> None:
        environment = {**os.environ, "ROOST_CONNECTION_STRING": self.owner, "ROOST_CA": str(self.ca)}
        subprocess.run([self.binary, *line.split(), *more], input=stdin, env=environment, text=True, check=True)

    def create(self, device: str, **fields: object) -> None:
        self.call("PUT", f"/devices/{device}", {"authentication": AUTHENTICATION, **fields})
        self.requests += [f"/devices/{device}", f"/twins/{device}"]

    def send(self, device: str, body: object) -> None:
        self.call("POST", f"/devices/{device}/messages/events", body)

    def wait_until_disconnected(self, device: str) -> None:
        until("a disconnect", lambda: self.call("GET", f"/devices/{device}")["connectionState"] == "Disconnected")

    def wait_for_alarms(self, rule: str, count: int) -> None:
        until("alarms", lambda: len(self.call("GET", f"/alarms?rule={rule}")["alarms"]) == count)

    def save_responses(self, file: Path) -> None:
        # Lets every replica store the last entries.
        time.sleep(3)
        responses = {request: self.read(request) for request in self.requests}
        file.write_text(json.dumps(responses, indent=1, sort_keys=True))


def string(text: str) -> bytes:
    return struct.pack(">H", len(text.encode())) + text.encode()


class Mqtt:
    """A connection that expects one short response to each packet."""

    def __init__(self, hub: Hub, connect: bytes) -> None:
        self.socket = hub.tls.wrap_socket(socket.create_connection((hub.host, 8883), 60), server_hostname=hub.host)
        assert self.request(0x10, string("MQTT") + connect)[3] == 0, "the connection is refused"

    def request(self, kind: int, body: bytes) -> bytes:
        length = [len(body)] if len(body) < 128 else [len(body) & 127 | 128, len(body) >> 7]
        self.socket.sendall(bytes([kind, *length]) + body)
        return self.socket.recv(4096)

    def retain(self, topic: str, payload: str) -> None:
        assert self.request(0x33, string(topic) + b"\0\1\0" + payload.encode())[0] == 0x40

    def disconnect(self) -> None:
        self.socket.sendall(b"\xe0\0")
        self.socket.close()


def connect_sdk(hub: Hub, device: str) -> Mqtt:
    user, password = f"{hub.host}/{device}/?api-version=2021-04-12", token(f"{hub.host}/devices/{device}", KEY)
    return Mqtt(hub, b"\4\xc2\0\0" + string(device) + string(user) + string(password))


def connect_plain(hub: Hub, device: str, will_delay: int) -> Mqtt:
    """Connects with MQTT 5, a kept session and a retained will."""
    session = b"\5\x11" + struct.pack(">I", TEN_YEARS)
    will = b"\5\x18" + struct.pack(">I", will_delay) + string(f"wills/{device}") + string("offline")
    return Mqtt(hub, b"\5\xec\0\0" + session + string(device) + will + string(device) + string(PASSWORD))


def change_devices(hub: Hub, name: str) -> None:
    for number in range(4):
        device = f"{name}-{number}"
        hub.create(device)
        hub.call("PATCH", f"/twins/{device}", {"tags": {"round": name}, "properties": {"desired": {"n": number}}})
        for reading in range(3):
            hub.send(device, {"reading": reading})
    hub.call("PUT", f"/devices/{name}-0/modules/filter", {"authentication": AUTHENTICATION})
    hub.call("PUT", f"/devices/{name}-deleted", {})
    hub.call("DELETE", f"/devices/{name}-deleted")
    hub.run(f"c2d send {name}-0 waiting --ack full --expires-in 3600days")
    hub.run(f"c2d send {name}-0 expired --ack full --expires-in 1s")
    until("a dead letter", lambda: "Expired" in json.dumps(hub.call("GET", f"/devices/{name}-0/messages/deadletters")))
    hub.requests += [f"/devices/{name}-0/{part}" for part in ("modules", "messages/queue", "messages/deadletters")]
    client = connect_sdk(hub, f"{name}-1")
    client.request(0x32, string("$iothub/twin/PATCH/properties/reported/?$rid=1") + b'\0\1{"firmware": 2}')
    until("a report", lambda: "firmware" in hub.call("GET", f"/twins/{name}-1")["properties"]["reported"])
    client.disconnect()
    hub.wait_until_disconnected(f"{name}-1")


def leave_wills_and_retained_messages(hub: Hub, name: str) -> None:
    """One will is published after its delay, one stays pending, one is cancelled, and one's device is deleted."""
    for kind, delay in (("due", 1), ("pending", TEN_YEARS), ("resumed", TEN_YEARS), ("removed", TEN_YEARS)):
        device = f"{name}-{kind}"
        hub.run(f"device create {device} --profile backend --password -", stdin=PASSWORD)
        client = connect_plain(hub, device, delay)
        client.retain(f"states/{device}", "on")
        client.retain(f"shared/{name}", kind)
        client.socket.close()
        hub.wait_until_disconnected(device)
    connect_plain(hub, f"{name}-resumed", TEN_YEARS).disconnect()
    hub.wait_until_disconnected(f"{name}-resumed")
    hub.call("DELETE", f"/devices/{name}-removed")
    until("a will", lambda: f"wills/{name}-due" in json.dumps(hub.call("GET", "/messages/retained")))
    hub.requests.append("/messages/retained")


def run_jobs(hub: Hub, name: str) -> None:
    """One job succeeds. The other times out on its device, and again in its retry."""
    hub.run(f"job create {name}-done --wait --desired", '{"job": 1}', "--where", f"tags.round = '{name}'")
    client = connect_sdk(hub, f"{name}-2")
    rollout = {"succeedWhen": "properties.reported.job = 2", "timeoutSeconds": 1, "retries": 1, "retryDelaySeconds": 1}
    options = ["--where", f"deviceId = '{name}-2'", "--rollout", json.dumps(rollout)]
    hub.run(f"job create {name}-retried --desired", '{"job": 2}', *options)
    until("the job", lambda: hub.call("GET", f"/jobs/v2/{name}-retried")["status"] in ("completed", "failed"))
    client.disconnect()
    hub.wait_until_disconnected(f"{name}-2")
    for job in (f"{name}-done", f"{name}-retried"):
        hub.requests += [f"/jobs/v2/{job}", f"SELECT * FROM devices.jobs WHERE jobId = '{job}'"]


def upload(hub: Hub, name: str) -> None:
    """The second upload replaces the first."""
    for content in (b"first", b"second"):
        started = hub.call("POST", f"/devices/{name}-3/files", {"blobName": "boot.log"})
        url = f"https://{hub.host}/{started['containerName']}/{started['blobName']}{started['sasToken']}"
        request = urllib.request.Request(url, content, {"x-ms-blob-type": "BlockBlob"}, method="PUT")
        urllib.request.urlopen(request, context=hub.tls).close()
        outcome = {"correlationId": started["correlationId"], "isSuccess": True}
        hub.call("POST", f"/devices/{name}-3/files/notifications", outcome)
    hub.requests.append("/admin/files")


def raise_alarms(hub: Hub, name: str) -> None:
    device = f"{name}-room"
    target = ["--where", f"deviceId = '{device}'"]
    hub.create(device)
    hub.run(f"alarm rule create {name}-warm --severity critical --when", "$body.t > 8", *target)
    for temperature, count in ((9, 1), (4, 0), (12, 1)):
        hub.send(device, {"t": temperature})
        hub.wait_for_alarms(f"{name}-warm", count)
    hub.run(f"alarm ack {device} --rule {name}-warm")
    hub.requests += [f"/alarms?rule={name}-warm", f"/alarms/history?rule={name}-warm"]
    hub.run(f"alarm rule create {name}-silent --silent-for 10s", *target)
    hub.wait_for_alarms(f"{name}-silent", 1)
    hub.requests.append(f"/alarms?rule={name}-silent")


def change_everything(hub: Hub, name: str) -> None:
    change_devices(hub, name)
    hub.create(f"{name}-scoped", deviceScope="hall-4")
    leave_wills_and_retained_messages(hub, name)
    run_jobs(hub, name)
    upload(hub, name)
    raise_alarms(hub, name)


def has_leaders(hub: Hub) -> bool:
    try:
        return all(hub.read(request) is not None for request in hub.requests)
    except urllib.error.HTTPError:
        return False


def record(hub: Hub, folder: Path) -> None:
    events = ["twinChangeEvents", "deviceLifecycleEvents", "deviceConnectionStateEvents"]
    limits = {"max_devicebound_ttl_seconds": TEN_YEARS, "feedback_ttl_seconds": TEN_YEARS}
    hub.call("PATCH", "/admin/hub", {"retention": {"age": "3650days"}, "events": events, "limits": limits})
    hub.run(f"hub set jobs.job_history_seconds={TEN_YEARS} mqtt.max_session_expiry_seconds={TEN_YEARS}")
    hub.run("endpoint create objects archive --url folder://archive")
    hub.run("route create nothing --endpoint-name archive --condition", "kind = 'none'")
    hub.requests.append("/admin/routing")
    change_everything(hub, "early")
    hub.save_responses(folder / "behind.json")
    os.kill(hub.pids[0], signal.SIGKILL)
    time.sleep(5)
    until("new leaders", lambda: has_leaders(hub))
    change_everything(hub, "late")
    hub.save_responses(folder / "stored.json")
    for pid in hub.pids[1:]:
        os.kill(pid, signal.SIGKILL)


def pack(folder: Path, output: str) -> None:
    """Leaves out absolute paths. The `*.log` files inside the nodes' folders are write-ahead logs."""
    data = folder / "data"
    for file in [data / "dev.json", *data.glob("*.log"), *data.glob("node-*/*.sock"), *data.glob("node-*/*/LOG*")]:
        file.unlink(missing_ok=True)
    for config in data.glob("node-*.toml"):
        config.write_text(config.read_text().replace(f"{data}/", ""))
    subprocess.run(["tar", "-czf", output, "--sort=name", "-C", folder, *sorted(os.listdir(folder))], check=True)


def main() -> None:
    binary, address, output = sys.argv[1:]
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary)
        data = folder / "data"
        options = ["--nodes", "3", "--partitions", str(PARTITIONS), "--first-address", address, "--data", str(data)]
        environment = {**os.environ, "ROOST_CLUSTER__RAFT__FLUSH_INTERVAL": "1h"}
        command = [binary, "dev", "--until-stdin-closes", *options]
        with subprocess.Popen(command, stdin=subprocess.PIPE, env=environment):
            until("the cluster", (data / "dev.json").exists)
            record(Hub(binary, data), folder)
        pack(folder, output)


if __name__ == "__main__":
    main()
