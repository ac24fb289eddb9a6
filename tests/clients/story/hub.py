"""The story's cluster, and the requests that the story itself makes as a back end."""

import asyncio
import base64
import contextlib
import functools
import hashlib
import http.client
import ipaddress
import json
import os
import re
import signal
import ssl
import subprocess
from collections import defaultdict
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from dev_cluster import DevCluster, token, until
from forwarder import Forwarder

# Every client dials this node, which always returns: the Java SDKs do not try a name's other addresses.
CLIENTS_NODE = 0
OTHER_NODES = (1, 2)
DEVICE_KEY = base64.b64encode(b"the key of every story's device.").decode()
TRUST_STORE_PASSWORD = "changeit"
METHOD_TIMEOUT = 10
REQUEST_TIMEOUT = 30
HUB_NAME = "roost.local"
KAFKA_PORT = 9093
CLIENT_PORTS = (443, 5671, 8883, KAFKA_PORT)


class Failure(Exception):
    """An operation has failed, or a client has not done what it must."""


class Hub:
    """Three nodes. Nodes count from 0."""

    def __init__(self, binary: str, address: str, folder: Path, earlier_binary: str | None) -> None:
        self.binary = binary
        self.cluster = DevCluster(earlier_binary or binary, folder, "--nodes", "3", "--first-address", address)
        manifest = json.loads((folder / "dev.json").read_text())
        self.host = address
        # The cluster that serves the hub.
        self.primary = self.cluster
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

    @functools.cached_property
    def certificate(self) -> str:
        """The file with a self-signed certificate for devices, and its key."""
        path = str(self.cluster.folder / "device.pem")
        options = ["-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=story", "-keyout", path, "-out", path]
        subprocess.run(["openssl", "req", *options], check=True, capture_output=True)
        return path

    async def create_devices(self, devices: list[str], certificate: str | None = None) -> None:
        authentication = {"type": "sas", "symmetricKey": {"primaryKey": DEVICE_KEY, "secondaryKey": DEVICE_KEY}}
        if certificate:
            encoded = subprocess.check_output(["openssl", "x509", "-in", certificate, "-outform", "DER"])
            thumbprints = {"primaryThumbprint": hashlib.sha256(encoded).hexdigest()}
            authentication = {"type": "selfSigned", "x509Thumbprint": thumbprints}
        lines = [json.dumps({"id": device, "authentication": authentication}) for device in devices]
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

    def config(self, node: int) -> Path:
        return self.cluster.folder / f"node-{node + 1}.toml"

    async def upgrade(self, node: int) -> None:
        """Restarts a node with the binary under test."""
        await self.stop(node, signal.SIGTERM)
        self.cluster.binary = self.binary
        await self.start(node)

    async def set_disk_reserve(self, node: int, size: int | None) -> None:
        """Restarts a node with a reserve of `size` bytes, or with the default."""
        await self.stop(node, signal.SIGTERM)
        config = self.config(node)
        setting = "" if size is None else f"disk_reserve_bytes = {size}\n"
        config.write_text(re.sub(r"(?<=\[node]\n)(disk_reserve_bytes.*\n)?", setting, config.read_text()))
        await self.start(node)

    async def stored_telemetry(self) -> set[str]:
        events = await self.command("monitor-events", "--since", "24h", "--source", "Telemetry", "--json")
        return {json.loads(line)["bodyText"] for line in events.splitlines()}

    def send_signal(self, node: int, number: signal.Signals) -> None:
        os.kill(self.cluster.pids[node], number)

    @contextlib.asynccontextmanager
    async def standby(self) -> AsyncIterator[DevCluster]:
        """Yields a second cluster, of one node, that follows the hub. Its certificate is valid for the clients too."""
        own, folder = self.cluster, self.cluster.folder.with_name("standby")
        address = str(ipaddress.ip_address(self.host) + len(own.nodes))
        options = ["--nodes", "1", "--first-address", address, "--hub", "spare.local", "--hostname", self.host]
        other = await asyncio.to_thread(DevCluster, own.binary, folder, *options, ca_of=own)
        with contextlib.closing(other):
            source = ["--from", own.owner, "--from-via", ",".join(own.nodes[node] for node in OTHER_NODES)]
            for arguments in [
                ["cluster", "key"],
                ["hub", "alias", "remove", HUB_NAME],
                ["hub", "alias", "remove", self.host],
                ["standby", "create", *source, "--from-ca", own.ca, "--own-via", address],
            ]:
                await asyncio.to_thread(other.run, *arguments)
            await asyncio.to_thread(own.run, "standby", "set", HUB_NAME)
            yield other

    async def promote(self, site: DevCluster) -> None:
        def is_ready() -> bool:
            return site.command("standby", "status", HUB_NAME).returncode == 0

        await asyncio.to_thread(until, "the standby", is_ready)
        await asyncio.to_thread(site.run, "standby", "promote", HUB_NAME)
        self.primary = site

    @contextlib.asynccontextmanager
    async def name_moved_to(self, site: DevCluster) -> AsyncIterator[None]:
        """The clients' name for the hub is the address of their node, so forwarders take that node's place."""
        await asyncio.to_thread(site.run, "hub", "set", f"aliases={self.host}", "--hub", HUB_NAME)
        await self.stop(CLIENTS_NODE, signal.SIGTERM)
        with contextlib.ExitStack() as forwarders:
            for port in CLIENT_PORTS:
                forwarders.callback(Forwarder((self.host, port), (site.nodes[0], port)).close)
            yield


class Backend:
    """Calls the hub's HTTPS interface at a node that no client dials, with at most four requests at a time."""

    def __init__(self, hub: Hub) -> None:
        self.hub = hub
        key = hub.cluster.owner.split("SharedAccessKey=")[1]
        self.authorization = token(HUB_NAME, key, "iothubowner", seconds=24 * 3600)
        self.threads = ThreadPoolExecutor(4)
        self.idle: defaultdict[str, list[http.client.HTTPSConnection]] = defaultdict(list)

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
        primary = self.hub.primary
        host = primary.nodes[OTHER_NODES[0] if primary is self.hub.cluster else 0]
        try:
            connection = self.idle[host].pop()
        except IndexError:
            connection = http.client.HTTPSConnection(host, timeout=REQUEST_TIMEOUT, context=self.hub.tls)
        try:
            connection.request(verb, target, body.encode(), headers)
            response = connection.getresponse()
            text = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            raise Failure(repr(error)) from error
        self.idle[host].append(connection)
        if response.status >= 300:
            raise Failure(f"{response.status} {text}")
