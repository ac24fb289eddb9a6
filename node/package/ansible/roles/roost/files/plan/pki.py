"""The folder of keys on the control machine, and the certificates that must be issued in it."""

import hashlib
import ipaddress
import json
import re
import time
import tomllib
from datetime import UTC
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from inventory import Host, Inventory
from report import Report

PEM = re.compile(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)


class Pki:
    """A site's folder. Each site has its own CA for nodes, so that they cannot join the other cluster."""

    def __init__(self, inventory: Inventory, site: str) -> None:
        self.inventory = inventory
        self.folder = inventory.path("roost_pki") / ("second-site" if site == "second" else "")
        # The folder with what both sites use: the CA of the server certificates, and the keys of the hub and archive.
        self.shared: Pki = Pki(inventory, "first") if site == "second" else self
        self.cas = certificates(self.read("ca.pem"))
        self.has_own_server = "roost_server_ca" not in inventory.variables
        # The CA that clients trust.
        self.server_ca = self.shared.folder / "ca.pem" if self.has_own_server else inventory.path("roost_server_ca")
        self.record_path = self.folder / "cluster.json"
        record = json.loads(self.read("cluster.json") or "{}")
        self.is_recorded = bool(record)
        self.cluster_id: str = record.get("id", "")
        # The ids of all nodes that the cluster has had.
        self.used_ids: list[int] = record.get("nodes", [])
        self.owner = self.read("owner.txt").strip() or self.initial_owner()

    def read(self, name: str) -> str:
        path = self.folder / name
        return path.read_text(errors="replace") if path.exists() else ""

    def certificate(self, name: str) -> x509.Certificate | None:
        return next(iter(certificates(self.read(f"{name}.pem"))), None)

    def initial_owner(self) -> str:
        """Returns the connection string that `roost pki init` has printed."""
        for policy in tomllib.loads(self.read("policies.toml")).get("policy", []):
            if policy["name"] == "iothubowner":
                key = policy["primary_key"]
                return f"HostName={self.inventory.hub};SharedAccessKeyName=iothubowner;SharedAccessKey={key}"
        return ""

    def is_trusted_by(self, host: Host) -> bool:
        return any(ca in self.cas for ca in certificates(host.machine.ca))

    def differs(self, host: Host, name: str) -> bool:
        """Returns whether the host's copy of a file is missing or different."""
        return host.machine.digests.get(name) != digest(self.folder / name)

    def check(self, report: Report) -> None:
        for host in self.inventory.nodes:
            if not self.cas and (host.machine.ca or host.machine.data):
                report.refuse(
                    f"{host.name} has the {'data' if host.machine.data else 'CA'} of an existing cluster, but "
                    f"{self.folder} has no CA. Restore that cluster's folder of keys, or name it in roost_pki. "
                    "To discard that cluster instead, stop the node and empty /etc/roost and its data folder"
                )
            elif host.machine.ca and not self.is_trusted_by(host):
                report.refuse(f"{host.name} belongs to another cluster: its CA is not the one in {self.folder}")
        if not self.cas and (self.read("ca-key.pem") or self.is_recorded or self.owner):
            report.refuse(f"{self.folder} has the keys of a cluster, but no valid ca.pem; restore that file")
        if self.cas and not self.owner:
            report.refuse(f"save the owner's connection string in {self.folder}/owner.txt; {RECOVER}")
        if self.owner and f"hostname={self.inventory.hub};" not in self.owner.lower():
            report.refuse(f"{self.folder}/owner.txt is not for {self.inventory.hub}; a hub's name cannot be changed")
        if self.shared is not self and not self.shared.cas and (self.cas or not self.inventory.has_two_sites):
            report.refuse(f"the second site needs the first site's keys, but {self.shared.folder} has no CA")
        server = self.certificate("server")
        if not self.has_own_server:
            for path in self.server_ca, self.folder / "server.pem", self.folder / "server-key.pem":
                if not path.is_file():
                    report.refuse(f"roost_server_ca is set, but {path} is missing")
        elif server and not self.shared.has_issued(server):
            report.refuse(f"{self.folder}/server.pem is from another CA; name that CA's file in roost_server_ca")

    def has_issued(self, certificate: x509.Certificate) -> bool:
        return any(is_signed_by(certificate, ca) for ca in self.cas)

    def reason_to_issue(self, name: str) -> str:
        certificate, issuer = self.certificate(name), self.shared if name == "server" else self
        if not certificate or not self.read(f"{name}-key.pem") or not issuer.has_issued(certificate):
            return "new"
        if (days := days_left(certificate)) < self.inventory.variables["roost_renew_days"]:
            return f"{days:.0f} days left" if days > 0 else "expired"
        return ""

    def commands(self, report: Report) -> list[list[str]]:
        """Returns the arguments of the `roost pki` commands that complete the folder."""
        commands = []

        def issue(issuer: Pki, *arguments: str) -> None:
            if issuer.cas and not issuer.read("ca-key.pem"):
                report.refuse(f"certificates must be issued, but {issuer.folder}/ca-key.pem is missing")
            days = f"--days={self.inventory.variables['roost_certificate_days']}"
            commands.append(["pki", "issue", *arguments, "--pki", str(issuer.folder), "--out", str(self.folder), days])

        if not self.cas:
            report.changes.append(f"create a CA and the hub's keys in {self.folder}")
            commands.append(["pki", "init", "--pki", str(self.folder), "--hub", self.inventory.hub])
        for node in self.inventory.nodes:
            if reason := self.reason_to_issue(f"node-{node.id}"):
                report.changes.append(f"issue node-{node.id}.pem ({reason}){self.inventory.at_site}")
                issue(self, "node", "--id", str(node.id))
        if server := self.server_options(report):
            issue(self.shared, "server", *server)
        return commands

    def server_options(self, report: Report) -> list[str]:
        """Returns the options for a new server certificate, if one is needed. It keeps all that the old one has."""
        inventory, old = self.inventory, self.certificate("server")
        if not self.has_own_server:
            if old and (days := days_left(old)) < inventory.variables["roost_renew_days"]:
                report.warnings.append(f"{self.folder}/server.pem has {days:.0f} days left; renew it at its CA")
            return []
        addresses = [node.address for node in inventory.nodes] + inventory.floating_ips
        names = alternative_names(old) if old else []
        wanted = dict.fromkeys([inventory.hub, *inventory.aliases, *map(str, addresses)])
        missing = [name for name in wanted if name not in names]
        reason = self.reason_to_issue("server") or (f"adds {', '.join(missing)}" if missing else "")
        if not reason:
            return []
        report.changes.append(f"issue server.pem ({reason}){inventory.at_site}")
        options = [f"--ip={name}" if is_ip(name) else f"--dns={name}" for name in names + missing]
        if old and self.read("server-key.pem"):
            options.append("--keep-key")
        for extension in old.extensions if old else []:
            if isinstance(extension.value, x509.CRLDistributionPoints):
                options += [f"--crl-url={name.value}" for name in extension.value[0].full_name or []]
        return options


RECOVER = "`roost policy recover --config /etc/roost/node.toml` prints it on a node"


def digest(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest() if path.exists() else ""


def certificates(text: str) -> list[x509.Certificate]:
    try:
        return [x509.load_pem_x509_certificate(block.encode()) for block in PEM.findall(text)]
    except ValueError:
        return []


def days_left(certificate: x509.Certificate) -> float:
    # Before its version 42, the library has only the second attribute. Later versions warn of it.
    end = getattr(certificate, "not_valid_after_utc", None) or certificate.not_valid_after.replace(tzinfo=UTC)
    return (end.timestamp() - time.time()) / 86400


def alternative_names(certificate: x509.Certificate) -> list[str]:
    extensions = [extension.value for extension in certificate.extensions]
    return [str(name.value) for names in extensions if isinstance(names, x509.SubjectAlternativeName) for name in names]


def is_signed_by(certificate: x509.Certificate, ca: x509.Certificate) -> bool:
    key, algorithm = ca.public_key(), certificate.signature_hash_algorithm
    try:
        if algorithm and isinstance(key, ec.EllipticCurvePublicKey):
            key.verify(certificate.signature, certificate.tbs_certificate_bytes, ec.ECDSA(algorithm))
        elif algorithm and isinstance(key, rsa.RSAPublicKey):
            key.verify(certificate.signature, certificate.tbs_certificate_bytes, padding.PKCS1v15(), algorithm)
    except InvalidSignature:
        return False
    return certificate.issuer == ca.subject


def is_ip(name: str) -> bool:
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return False
    return True
