#!/usr/bin/env python3
"""What a fleet from Azure relies on: the SDKs' models, enrollment files, and devices that send only their leaf."""

import argparse
import hashlib
import json
import pathlib
import ssl

import requests
from dev_cluster import TIMEOUT, token, until
from provisioning_client import certificates, without_chain
from provisioning_rules import KEY, OTHER_KEY, Story, with_key

# The fields of each object that the service SDK for C#, Java or Python requires.
REQUIRED = {
    "attestation": "type",
    "capabilities": "iotEdge",
    "clientCertificates": "primary",
    "customAllocationDefinition": "webhookUrl apiVersion",
    "info": "subjectName sha1Thumbprint sha256Thumbprint issuerName notBeforeUtc notAfterUtc serialNumber version",
    "registrationState": "registrationId status",
    "reprovisionPolicy": "updateHubAssignment migrateDeviceData",
    "signingCertificates": "primary",
}


def checked(document):
    for name, value in document.items():
        if isinstance(value, dict):
            assert all(value.get(field) is not None for field in REQUIRED.get(name, "").split()), (name, value)
            checked(value)
    return document


def content(document):
    return {**document, "etag": None, "lastUpdatedDateTimeUtc": None}


def sha256(pem):
    return hashlib.sha256(ssl.PEM_cert_to_DER_cert(pem)).hexdigest().upper()


def x509(kind, **pair):
    return {"attestation": {"type": "x509", "x509": {kind: pair}}}


class Migration(Story):
    def certified(self, suffix):
        return self.device(suffix, pem=suffix)

    def chain(self, suffix):
        return certificates(self.certified(suffix).certificate)

    def authentication(self, device):
        return self.hub.call("GET", f"/devices/{device.name}")["authentication"]

    def status(self, method, path, **options):
        def attempt():
            url = f"https://{self.hub.name}{path}"
            status = requests.request(method, url, timeout=TIMEOUT, **options).status_code
            return status != 503 and status

        return until(path, attempt)

    def leaf_status(self, device):
        path = f"/devices/{device.name}/messages/deviceBound?api-version=2021-04-12"
        return self.status("GET", path, cert=without_chain(device.certificate))

    def delete(self, path):
        until(path, lambda: self.hub.request("DELETE", path, If_Match="*").status_code in (204, 404))

    def write_back(self, path, fields):
        checked(self.hub.put(path, fields))
        credentials = checked(self.hub.call("POST", f"{path}/attestationmechanism"))
        read = checked(self.hub.call("GET", path))
        for change in [{}, {"provisioningStatus": "disabled"}, {"capabilities": {"iotEdge": True}}]:
            self.hub.call("PUT", path, {**read, **change}, If_Match="*")
            assert content(self.hub.call("GET", path)) == content({**read, **change}), (path, change)
        assert self.hub.call("POST", f"{path}/attestationmechanism") == credentials, path
        query = {"query": "{'additional_properties': {}, 'query': 'SELECT *'}"}
        assert [checked(one) for one in self.hub.call("POST", f"{path.rsplit('/', 1)[0]}/query", query)]
        self.delete(path)
        return read

    def resources(self):
        single, group = f"/enrollments/{self.name}-own-0", f"/enrollmentGroups/{self.name}"
        whole, info = {"certificate": self.chain("own-0")[0]}, {"info": {"sha256Thumbprint": "ab" * 32}}
        keys = {
            "initialTwin": {"tags": {"a": 1.5}},
            "iotHubs": [self.hub.name],
            "customAllocationDefinition": {"webhookUrl": "https://allocate.invalid/a?code=secret"},
        }
        for path, fields in [
            (single, keys),
            (single, x509("clientCertificates", primary=whole, secondary=info)),
            (group, keys),
            (group, x509("signingCertificates", primary={"certificate": self.chain("line-0")[1]})),
            (group, x509("caReferences", primary=self.name)),
        ]:
            self.write_back(path, fields)
        old = certificates(pathlib.Path(__file__).parent / "../it/security/openssl/device.pem")[0]
        read = self.write_back("/enrollments/ca-version-1", x509("clientCertificates", primary={"certificate": old}))
        assert read["attestation"]["x509"]["clientCertificates"]["primary"]["info"]["version"] == 1, read
        _, message = self.hub.refusal("PUT", group, x509("signingCertificates", primary=info))
        assert "`certificate` is required" in message, message

        settings = self.hub.call("GET", "/admin/provisioning")
        assert self.hub.call("PATCH", "/admin/provisioning", settings)["idScope"] == self.scope
        for path in [single, group, f"/registrations/{self.name}-nobody"]:
            error = self.hub.request("GET", path).json()
            assert all(error[name] for name in ["Message", "errorCode", "message", "trackingId", "timestampUtc"]), error

    def leaf_alone(self):
        self.hub.call("PUT", f"/enrollmentGroups/{self.name}", x509("caReferences", primary=self.name))
        kept, revoked = self.certified("line-3"), self.certified("line-4")
        thumbprints = dict.fromkeys(["primaryThumbprint", "secondaryThumbprint"], sha256(self.chain("line-3")[0]))
        try:
            self.hub.roost("provisioning", "set", "--group-authentication", "selfSigned")
            assert kept.register()["status"] == "assigned"
        finally:
            self.hub.call("PATCH", "/admin/provisioning", {"groupAuthentication": "certificateAuthority"})
        assert self.authentication(kept)["x509Thumbprint"] == thumbprints
        assert self.leaf_status(kept) == 204
        for device in [kept, revoked]:
            assert device.register()["status"] == "assigned"
            assert self.authentication(device)["type"] == "certificateAuthority"
            assert self.leaf_status(device) == 204

        owner = token(self.hub.name, self.hub.parts["SharedAccessKey"], self.hub.parts["SharedAccessKeyName"])
        crl = pathlib.Path(self.folder, "line-4.crl").read_bytes()
        self.status("PUT", f"/admin/certificates/{self.name}/crl", data=crl, headers={"Authorization": owner})
        assert (self.leaf_status(kept), self.leaf_status(revoked)) == (204, 401)

        self.delete(f"/devices/{kept.name}")
        identity = {"deviceId": kept.name, "authentication": {"type": "certificateAuthority"}}
        until("the identity", lambda: self.hub.request("PUT", f"/devices/{kept.name}", identity).status_code != 503)
        assert self.leaf_status(kept) == 401, "the intermediates are deleted with their device"

    def files(self):
        keyed, gateway, blocked = self.device("csv", OTHER_KEY), self.certified("own-1"), self.certified("root-1")
        other = self.certified("own-2")
        rows = [
            "Registration ID;primaryKey;secondaryKey;primaryThumbprint;status;iotEdge",
            f"{keyed.name};{KEY};{OTHER_KEY};;;",
            f"{gateway.name};;;{sha256(self.chain('own-1')[0]).lower()};enabled;TRUE",
            f"{blocked.name};;;{sha256(self.chain('root-1')[0])};disabled;false",
            f"{other.name};;;{'ab' * 32};;",
        ]
        assert "imported 4" in self.hub.roost("enrollment", "import", "-", text="\r\n".join(rows))
        assert [one.register()["status"] for one in [keyed, gateway, blocked]] == ["assigned", "assigned", "disabled"]
        assert other.request("PUT", "/register", json={}).status_code == 401
        assert set(self.authentication(gateway)["x509Thumbprint"].values()) == {sha256(self.chain("own-1")[0])}
        assert self.hub.call("GET", f"/devices/{gateway.name}")["capabilities"]["iotEdge"]
        self.write_back(f"/enrollments/{keyed.name}", {"attestation": with_key(KEY)})

        for text, cause in [
            (json.dumps({"registrationId": keyed.name, "status": "disabled"}), "did you mean `provisioningStatus`"),
            (f"registrationId,colour\n{keyed.name},red", '"colour": expected registrationId'),
            (f"serial,key\n{keyed.name},{KEY}", "such as registrationId,primaryKey"),
            (f"id,primaryThumbprint\n{keyed.name},{'ab' * 20}", "must be a SHA-256"),
        ]:
            done = self.hub.run("enrollment", "import", "-", text=text)
            assert done.returncode != 0 and cause in done.stderr, done
        assert self.hub.find(f"/enrollments/{keyed.name}") is None
        self.delete(f"/enrollmentGroups/{self.name}")


def main():
    parser = argparse.ArgumentParser()
    for option in ["--name", "--owner", "--folder", "--roost"]:
        parser.add_argument(option, required=True)
    story = Migration(parser.parse_args())
    story.resources()
    story.leaf_alone()
    story.files()


if __name__ == "__main__":
    main()
