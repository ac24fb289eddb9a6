"""Releases of NATS that are newer than Debian's. `scripts/test-endpoints.sh` builds them."""

import json
import ssl
from typing import Any

import brokers
from server import PASSWORD, USER, Target, fault, program

Fields = dict[str, Any]


class TlsFirstNats(brokers.Nats):
    """It sends nothing before the TLS handshake."""

    def command(self) -> list[str]:
        tls = {"cert_file": self.certificate, "key_file": self.key, "handshake_first": True}
        (self.folder / "nats.conf").write_text(json.dumps({"tls": tls}))
        where = ["-a", self.host, "-p", str(self.port), "-js", "-sd", "data", "--user", USER, "--pass", PASSWORD]
        return [program("nats-server-2.15"), *where, "-c", "nats.conf"]

    def login(self) -> Fields:
        tls = ssl.create_default_context(cafile=self.ca)
        return {"tls": tls, "tls_handshake_first": True, "user": USER, "password": PASSWORD}

    def faults(self) -> list[Fields]:
        plain = {"url": f"nats://{self.host}:{self.port}", "caCertificate": None}
        return [fault(plain, "Transient", "use tls://"), fault({"caCertificate": None}, "Transient", "UnknownIssuer")]


class Node(Target):
    """One server of a cluster."""

    release: str
    route: str
    peers: str

    def command(self) -> list[str]:
        where = ["-a", self.host, "-p", str(self.port), "-n", self.folder.name, "-js", "-sd", "data"]
        cluster = ["--cluster_name", "test", "--cluster", self.route, "--routes", self.peers]
        return [program(f"nats-server-{self.release}"), *where, *cluster]


class NatsCluster(brokers.Nats):
    """Three servers. Their stream has three replicas, and refuses new messages once it holds five."""

    release: str

    def begin(self) -> None:
        self.nodes: list[Node] = []
        routes = [f"nats://{self.host}:{self.free_port()}" for _ in range(3)]
        for number, route in enumerate(routes):
            (folder := self.folder / f"node-{number}").mkdir()
            self.nodes.append(node := Node(folder, self.host, self.pki))
            node.release, node.route = self.release, route
            node.peers = ",".join(other for other in routes if other != route)
            node.start()
        self.nodes[0].until(self.prepare)

    def kill(self) -> None:
        for node in self.nodes:
            node.kill()

    def login(self) -> Fields:
        return {}

    def stream(self, limit: int) -> Fields:
        limits = {"max_msgs": limit, "discard": "new", "duplicate_window": 3600}
        return {"name": "events", "subjects": ["iot.*"], "num_replicas": 3} | limits

    def prepare(self) -> None:
        self.with_stream(lambda streams: streams.add_stream(**self.stream(5)))

    def set_limit(self, limit: str) -> None:
        self.with_stream(lambda streams: streams.update_stream(**self.stream(int(limit))))

    def endpoint(self) -> Fields:
        return {"url": ",".join(f"nats://{self.host}:{node.port}" for node in self.nodes), "subject": "iot.{deviceId}"}

    def faults(self) -> list[Fields]:
        return []


CLUSTERS = {
    f"nats-cluster-{release}": type("NatsCluster", (NatsCluster,), {"release": release})
    for release in ["2.10", "2.11", "2.15"]
}
