"""The story's cluster, and the requests that the story itself makes as a back end."""

import asyncio
import base64
import http.client
import json
import os
import signal
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from dev_cluster import DevCluster, token

# Every client dials this node, which always returns: the Java SDKs do not try a name's other addresses.
CLIENTS_NODE = 0
OTHER_NODES = (1, 2)
DEVICE_KEY = base64.b64encode(b"the key of every story's device.").decode()
TRUST_STORE_PASSWORD = "changeit"
METHOD_TIMEOUT = 10
REQUEST_TIMEOUT = 30


class Failure(Exception):
    """An operation has failed, or a client has not done what it must."""


class Hub:
    """Three nodes. Nodes count from 0."""

    def __init__(self, binary: str, address: str, folder: Path) -> None:
        self.cluster = DevCluster(binary, folder, "--nodes", "3", "--first-address", address)
        manifest = json.loads((folder / "dev.json").read_text())
        self.host = address
        self.service = manifest["connection_strings"]["service"]
        self.event_hub = manifest["event_hub"]
        self.tls = ssl.create_default_context(cafile=self.cluster.ca)

    def connection_string(self, device: str) -> str:
        return f"HostName={self.host};DeviceId={device};SharedAccessKey={DEVICE_KEY}"

    def client_environment(self, for_java: bool) -> dict[str, str]:
        """Returns an environment in which a client trusts the hub's CA."""
        ca, store = self.cluster.ca, self.cluster.folder / "trust.p12"
        environment = {**os.environ, "SSL_CERT_FILE": ca, "REQUESTS_CA_BUNDLE": ca, "NODE_EXTRA_CA_CERTS": ca}
        if for_java:
            if not store.exists():
                options = ["-noprompt", "-file", ca, "-keystore", store, "-storepass", TRUST_STORE_PASSWORD]
                subprocess.run(["keytool", "-importcert", *options], check=True, capture_output=True)
            trust = "-Djavax.net.ssl.trustStore"
            environment["JAVA_TOOL_OPTIONS"] = f"{trust}={store} {trust}Password={TRUST_STORE_PASSWORD}"
        return environment

    async def command(self, *arguments: str, stdin: str | None = None) -> str:
        return await asyncio.to_thread(self.cluster.run, *arguments, stdin=stdin)

    async def create_devices(self, devices: list[str]) -> None:
        keys = {"type": "sas", "symmetricKey": {"primaryKey": DEVICE_KEY, "secondaryKey": DEVICE_KEY}}
        lines = [json.dumps({"id": device, "authentication": keys}) for device in devices]
        await self.command("import", "-", stdin="\n".join(lines))

    async def stop(self, node: int, how: signal.Signals = signal.SIGKILL) -> None:
        await asyncio.to_thread(self.cluster.kill, node, how)

    async def start(self, *nodes: int) -> None:
        """Starts nodes, and waits until all three are ready."""
        for node in nodes:
            self.cluster.start(node)
        await self.ready()

    async def ready(self) -> None:
        for node in (CLIENTS_NODE, *OTHER_NODES):
            await asyncio.to_thread(self.cluster.await_ready, node)

    def send_signal(self, node: int, number: signal.Signals) -> None:
        os.kill(self.cluster.pids[node], number)


class Backend:
    """Calls the hub's HTTPS interface at a node that no client dials, with at most four requests at a time."""

    def __init__(self, hub: Hub) -> None:
        self.hub, self.host = hub, hub.cluster.nodes[OTHER_NODES[0]]
        key = hub.cluster.owner.split("SharedAccessKey=")[1]
        self.authorization = token(self.host, key, "iothubowner", seconds=24 * 3600)
        self.threads = ThreadPoolExecutor(4)
        self.idle: list[http.client.HTTPSConnection] = []

    async def method(self, device: str, text: str) -> None:
        call = {"methodName": "story", "payload": text, "responseTimeoutInSeconds": METHOD_TIMEOUT}
        await self.request("POST", f"/twins/{device}/methods", json.dumps(call))

    async def patch(self, device: str, text: str) -> None:
        await self.request("PATCH", f"/twins/{device}", json.dumps({"properties": {"desired": {"story": text}}}))

    async def message(self, device: str, text: str) -> None:
        await self.request("POST", f"/devices/{device}/messages/devicebound", text, "application/octet-stream")

    async def send_batch(self, device: str, texts: list[str]) -> None:
        batch = json.dumps([{"body": base64.b64encode(text.encode()).decode()} for text in texts])
        await self.request("POST", f"/devices/{device}/messages/events", batch, "application/vnd.microsoft.iothub.json")

    async def request(self, verb: str, path: str, body: str, content_type: str = "application/json") -> None:
        headers = {"Authorization": self.authorization, "Content-Type": content_type}
        arguments = (verb, f"{path}?api-version=2021-04-12", body, headers)
        await asyncio.get_running_loop().run_in_executor(self.threads, self.exchange, *arguments)

    def exchange(self, verb: str, target: str, body: str, headers: dict[str, str]) -> None:
        try:
            connection = self.idle.pop()
        except IndexError:
            connection = http.client.HTTPSConnection(self.host, timeout=REQUEST_TIMEOUT, context=self.hub.tls)
        try:
            connection.request(verb, target, body.encode(), headers)
            response = connection.getresponse()
            text = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            raise Failure(repr(error)) from error
        self.idle.append(connection)
        if response.status >= 300:
            raise Failure(f"{response.status} {text}")
