"""A hub with the issuing CA `fleet`, its enrollment group `line`, and the registered CA `factory`."""

import argparse
from datetime import UTC, datetime, timedelta

from certificate_client import Device, new_key
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from dev_cluster import DevCluster, sign
from provisioning_client import Hub


def read_ca(folder):
    certificate = x509.load_pem_x509_certificate((folder / "ca.pem").read_bytes())
    return certificate, load_pem_private_key((folder / "ca-key.pem").read_bytes(), None)


def certify(ca, name, public_key, is_ca=False, seconds=86_400):
    now, subject = datetime.now(UTC), x509.Name.from_rfc4514_string(f"CN={name}")
    validity = now - timedelta(days=1), now + timedelta(seconds=seconds)
    builder = x509.CertificateBuilder(ca[0].subject, subject, public_key, x509.random_serial_number(), *validity)
    return builder.add_extension(x509.BasicConstraints(is_ca, None), True).sign(ca[1], hashes.SHA256())


class IssuingHub:
    def __init__(self, binary, folder):
        self.cluster = DevCluster(binary, folder)
        self.roost, self.folder = self.cluster.run, self.cluster.folder
        self.hub = Hub(self.cluster.owner, self.cluster.nodes[0])
        self.scope = self.hub.call("GET", "/admin/provisioning")["idScope"]
        self.roost("pki", "device-ca", "--pki", self.folder / "factory", "--name", "Factory")
        self.roost("ca", "add", "factory", self.folder / "factory/ca.pem")
        self.roost("ca", "verify", "factory", "--pki", self.folder / "factory")
        self.factory = read_ca(self.folder / "factory")
        self.roost("ca", "create", "fleet")
        self.ca = x509.load_pem_x509_certificate(self.roost("ca", "show", "fleet", "--pem").encode())
        self.member = self.group("line")

    def device(self, name, **credential):
        return Device(self.hub.via, self.cluster.ca, self.hub.name, self.scope, name, **credential)

    def enroll(self, path, ca="fleet", **fields):
        stored = self.hub.put(f"{path}?api-version=2026-11-01", {"certificateAuthorityName": ca, **fields})
        return stored["attestation"]["symmetricKey"]["primaryKey"]

    def group(self, group, **fields):
        key = self.enroll(f"/enrollmentGroups/{group}", **fields)
        return lambda name: self.device(name, password=sign(key, name))

    def from_factory(self, name, **options):
        key = new_key()
        return self.device(name, certificate=certify(self.factory, name, key.public_key(), **options), key=key)

    def create_ca_device(self, name):
        self.hub.call("PUT", f"/devices/{name}", {"deviceId": name, "authentication": {"type": "certificateAuthority"}})

    def issued(self, name):
        return self.hub.call("GET", f"/devices/{name}/certificates")

    @classmethod
    def main(cls):
        """Runs the tests of a subclass in order, against the development cluster on the command line."""
        parser = argparse.ArgumentParser()
        parser.add_argument("--roost", required=True)
        parser.add_argument("--folder", required=True)
        given = parser.parse_args()
        story = cls(given.roost, given.folder)
        for name in vars(cls):
            if name.startswith("test_"):
                print(name, flush=True)
                getattr(story, name)()
