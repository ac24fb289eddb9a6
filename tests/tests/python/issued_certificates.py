"""The hub as an issuing CA, on one node of its own. Outages are in tests/clients/renewal/fleet.py."""

import base64
import contextlib
import ipaddress
import json
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import timedelta

from certificate_client import Device, Refused, csr, encode, new_key, refused
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding
from dev_cluster import token, until
from issuing_hub import IssuingHub, certify, read_ca
from plain.harness import equal
from provisioning_client import Hub
from restore_checks import running

CA_TRUE = x509.BasicConstraints(True, None)


class Story(IssuingHub):
    def test_each_protocol_issues_and_older_certificates_stay_valid(self):
        member = self.member("meter")
        held = [member.obtain(protocol) for protocol in (Device.register, Device.register_over_mqtt, Device.est)]
        held += [held[0].obtain(Device.renew), held[0].obtain(Device.est)]
        for device in held:
            device.certificate.verify_directly_issued_by(self.ca)
            device.check_connects()
        repeated, newest = csr("meter", held[-1].key), held[-1].certificate
        equal(member.register(repeated), [newest, self.ca])
        equal(held[0].renew(repeated), [newest, self.ca])
        chunks = base64.encodebytes(base64.b64decode(repeated)).splitlines(keepends=True)
        equal(held[0].est(iter(chunks), "fleet/simplereenroll"), [newest])
        equal([row["protocol"] for row in self.issued("meter")], ["est", "mqtt", "est", "registration", "registration"])
        assert "meter" in self.roost("ca", "issued", "fleet")
        assert "meter" not in self.roost("ca", "issued", "fleet", "--expiring", "14d")
        assert "issuedCertificateChain" not in member.provisioning("POST", "", "{}")
        refused(400004, member.provisioning, "POST", "", json.dumps({"csr": repeated}))
        equal(self.device("anyone").est(None, "cacerts"), [self.ca])
        equal(member.https("GET", "/.well-known/est/csrattrs", None, {})[0], 204)
        for name, authentication in [("meter", "certificateAuthority"), ("without-csr", "sas")]:
            equal(self.member(name).register(None), [])
            equal(self.hub.call("GET", f"/devices/{name}")["authentication"]["type"], authentication)

    def test_only_the_key_of_a_request_enters_the_certificate(self):
        device = self.device("serial-1", password=self.enroll("/enrollments/serial-1", deviceId="Pump"))
        usage = x509.ExtendedKeyUsage([x509.OID_SERVER_AUTH])
        leaf = device.est(csr("SERIAL-1,O=Other", None, [usage, x509.SubjectAlternativeName([x509.DNSName("a.b")])]))[0]
        equal(leaf.subject.rfc4514_string(), "CN=Pump")
        extensions = {type(extension.value): extension.value for extension in leaf.extensions}
        assert not extensions.pop(x509.BasicConstraints).ca and not extensions.pop(x509.KeyUsage).key_cert_sign
        equal(list(extensions.pop(x509.ExtendedKeyUsage)), [x509.OID_CLIENT_AUTH])
        equal(set(extensions), {x509.SubjectKeyIdentifier, x509.AuthorityKeyIdentifier})
        equal(leaf.not_valid_after_utc - leaf.not_valid_before_utc, timedelta(days=90, minutes=5))
        equal(replace(device.obtain(Device.register), name="Pump").renew(csr("serial-1"))[0].subject, leaf.subject)

    def test_a_bad_request_changes_nothing_and_keeps_the_connection(self):
        member, der = self.member("bad"), base64.b64decode(csr("bad"))
        device = member.obtain(Device.register)
        with device.connect() as connection:
            connection.subscribe("$iothub/credentials/res/#")
            for request, code, cause in [
                ("A" * 8196, 400004, "8192"),
                ("-----BEGIN", 400004, "base64"),
                (encode(der[:-1] + bytes([der[-1] ^ 1])), 400040, "signature"),
                (csr("meter"), 400040, "common name"),
                (csr("bad,CN=meter"), 400040, "common name"),
                (csr("bad", rsa.generate_private_key(65537, 1024)), 400040, "2048"),
                (csr("bad", None, [CA_TRUE]), 400040, "CA:TRUE"),
            ]:
                protocols = [(400004, member.register), (code, connection.renew), (400, member.est), (400, device.est)]
                for expected, protocol in protocols:
                    assert cause in refused(expected, protocol, request).text, (protocol, cause)
            refused(400004, member.provisioning, "PUT", "/register", "{")
            refused(400004, member.register, encode(der), registrationId="meter")
            refused(400006, connection.exchange, "{")
            refused(400004, connection.renew, encode(der), id="meter")
            refused(400004, connection.renew, encode(der), unknown=1)
            for index in random.Random(1).sample(range(8, 120), 20):
                refused(400040, connection.renew, encode(der[:index] + bytes([der[index] ^ 255]) + der[index + 1 :]))
            equal(len(self.issued("bad")), 1)
            connection.renew(encode(der))

    def test_a_device_gets_twenty_certificates_in_an_hour(self):
        member = self.member("eager")
        device = member.obtain(Device.est)
        with device.connect() as connection:
            requests = [csr("eager") for _ in range(19)]
            chains = [connection.renew(request) for request in requests]
            for code, protocol in [(429002, connection.renew), (429, device.est), (429, member.est)]:
                assert refused(code, protocol, csr("eager")).retry_after
            refused(429001, member.register, csr("eager"))
            equal(connection.renew(requests[-1]), chains[-1])

    def test_a_wrong_expired_or_disabled_credential_gets_nothing(self):
        self.create_ca_device("late")
        expired = self.from_factory("late", seconds=-3600)
        refused(5, expired.connect)
        for device in [expired, self.device("late"), replace(self.member("other"), name="late")]:
            refused(401002, device.register, csr("late"))
            refused(401, device.est, csr("late"))
        blocked = self.group("disabled", provisioningStatus="disabled")("blocked")
        refused("disabled", blocked.register, csr("blocked"))
        refused(403, blocked.est, csr("blocked"))
        stolen = self.member("stolen").obtain(Device.est)
        self.roost("device", "disable", "stolen")
        refused(403012, self.member("stolen").register, csr("stolen"))
        refused(403, stolen.est, csr("stolen"))

    def test_tokens_modules_and_gateways_cannot_renew(self):
        secret = encode(bytes(32))
        keys = {"authentication": {"type": "sas", "symmetricKey": {"primaryKey": secret, "secondaryKey": secret}}}
        gateway = self.hub.call("PUT", "/devices/gw", {"deviceId": "gw", "capabilities": {"iotEdge": True}, **keys})
        self.hub.call("PUT", "/devices/gw/modules/$edgeHub", keys, If_Match="*")
        self.member("child").obtain(Device.est)
        child = self.hub.call("GET", "/devices/child") | {"deviceScope": gateway["deviceScope"]}
        self.hub.call("PUT", "/devices/child", child, If_Match="*")
        for name, signer in [("gw", "gw"), ("gw/$edgeHub", "gw/modules/$edgeHub"), ("child", "gw/modules/$edgeHub")]:
            with self.device(name).connect(token(f"{self.hub.name}/devices/{signer}", secret)) as connection:
                refused(403000, connection.renew, csr(name))

    def test_a_factory_certificate_is_renewed_once_a_ca_lists_its_issuer(self):
        self.create_ca_device("legacy")
        device = self.from_factory("legacy")
        refused(403000, device.renew, csr("legacy"))
        refused(403, device.est, csr("legacy"))
        self.roost("ca", "update", "fleet", "--renews", "factory")
        refused(403, device.est, csr("legacy"), "factory/simplereenroll")
        device.obtain(Device.renew).certificate.verify_directly_issued_by(self.ca)
        self.roost("enrollment", "create", "certified", "--group", "--ca", "factory", "--issuing-ca", "fleet")
        self.from_factory("certified-1").obtain(Device.est).check_connects()

    def test_a_group_key_cannot_take_over_a_ca_device(self):
        self.create_ca_device("manual")
        owner, other = self.member("owned").obtain(Device.register), self.group("other")
        for name, count in [("manual", 0), ("owned", 1)]:
            refused(409000, other(name).register, csr(name))
            refused(409000, other(name).register, None)
            refused(403, other(name).est, csr(name))
            equal(len(self.issued(name)), count)
        owner.check_connects()
        self.member("owned").obtain(Device.register)

    def test_an_enrollment_key_cannot_take_over_a_login(self):
        member, without_login = self.member("backend"), self.member("no-login")
        for one in (member, without_login):
            one.obtain(Device.est)
        device = member.obtain(Device.est)
        self.roost("device", "set-profile", "backend", "backend")
        for code, protocol in [(409000, member.register), (403, member.est)]:
            assert "has an MQTT login" in refused(code, protocol, csr("backend")).text
            equal(protocol(csr("backend", device.key))[0], device.certificate)
        equal(len(self.issued("backend")), 2)
        device.obtain(Device.renew).obtain(Device.est).check_connects()
        without_login.obtain(Device.est).check_connects()

    def test_only_an_active_ca_signs(self):
        def activate(root, key, fails=True, **options):
            chain = [certify(root, "external", key, **options), root[0]]
            (self.folder / "chain.pem").write_bytes(b"".join(one.public_bytes(Encoding.PEM) for one in chain))
            printed = self.roost("ca", "activate", "external", self.folder / "chain.pem", fails=fails)
            assert not fails or "ArgumentInvalid" in printed, printed
            return chain

        def check_refused(device, cause):
            assert cause in refused(400004, device.register, csr(device.name)).text
            assert cause in refused(403, device.est, csr(device.name)).text

        unknown = {"certificateAuthorityName": "unknown"}
        equal(self.hub.refusal("PUT", "/enrollments/a?api-version=2026-11-01", unknown)[0], 400004)
        check_refused(self.group("no-ca", ca=None)("no-ca-1"), "no issuing CA")
        equal(self.hub.find("/devices/no-ca-1"), None)
        self.roost("ca", "create", "external", "--external")
        member = self.group("external", ca="external")("external-1")
        check_refused(member, "pending")
        key = x509.load_pem_x509_csr(self.roost("ca", "show", "external", "--csr").encode()).public_key()
        activate(self.factory, new_key().public_key(), is_ca=True)
        activate(self.factory, key)
        activate(read_ca(self.folder), key, is_ca=True)
        chain = activate(self.factory, key, fails=False, is_ca=True)
        leaf, *issuers = member.register(csr(member.name))
        equal((issuers, leaf.not_valid_after_utc), (chain, chain[0].not_valid_after_utc))

        def activate_briefly():
            # On a busy machine, the certificate can expire before it arrives.
            with contextlib.suppress(AssertionError):
                return activate(self.factory, key, fails=False, is_ca=True, seconds=2)

        until("the activation", activate_briefly)
        until("the CA's expiry", lambda: member.https("GET", "/.well-known/est/external/cacerts", None, {})[0] == 404)
        check_refused(member, "out of date")

    def test_no_certificate_survives_a_concurrent_revocation(self):
        def renew_until_refused(held, protocol, has_renewed):
            with contextlib.suppress(Refused, OSError):
                while True:
                    held.append(held[-1].obtain(protocol))
                    has_renewed.release()

        for number in range(4):
            held, has_renewed = [self.member(f"race-{number}").obtain(Device.est)], threading.Semaphore(0)
            with ThreadPoolExecutor() as pool:
                protocols = [Device.renew, Device.est, Device.est]
                renewals = pool.map(renew_until_refused, [held] * 3, protocols, [has_renewed] * 3)
                assert all(has_renewed.acquire(timeout=90) for _ in range(number + 1))
                self.hub.call("POST", f"/devices/race-{number}/certificates/revoke")
                list(renewals)
            for device in held:
                refused(5, device.connect)
            assert all(row["revoked"] for row in self.issued(f"race-{number}"))

    def test_a_revocation_disconnects_and_allows_a_new_registration(self):
        device, neighbour = (self.member(name).obtain(Device.est) for name in ("lost", "neighbour"))
        with device.connect() as connection, contextlib.suppress(ConnectionError):
            self.roost("device", "revoke-certificates", "lost")
            raise AssertionError(connection.next_of(connection.messages))
        refused(401, device.est, csr("lost"))
        neighbour.check_connects()
        self.hub.call("DELETE", "/devices/lost", If_Match="*")
        self.member("lost").obtain(Device.register, device.key).check_connects()
        refused(5, device.connect)

    def test_a_trial_accepts_certificates_and_signs_none(self):
        kept, revoked = (self.member(name).obtain(Device.est) for name in ("kept", "revoked"))
        self.hub.call("POST", "/devices/revoked/certificates/revoke")
        backup, folder = self.folder / "hub.backup", self.folder / "trial"
        assert "fleet" in self.cluster.command("backup", backup).stderr
        later, address = kept.obtain(Device.renew), str(ipaddress.ip_address(self.hub.via) + 1)
        with running(self.cluster, folder, "restore", backup, "--trial", folder, "--first-address", address) as trial:
            there = {"address": address, "host": address, "trust": trial.ca}
            refused(403000, replace(later, **there).renew, csr("kept"))
            refused(403, replace(self.member("new"), **there).est, csr("new"))
            refused(5, replace(revoked, **there).connect)

    def test_est_serves_only_its_own_hub_and_the_assigned_hub_signs(self):
        webhook = {"webhookUrl": f"https://{self.hub.via}/unused", "apiVersion": "2021-10-01"}
        hooked = self.group("hooked", allocationPolicy="custom", customAllocationDefinition=webhook)("hooked-1")
        assert "webhook" in refused(403, hooked.est, csr("hooked-1")).text
        self.roost("cluster", "key")
        created = self.roost("hub", "create", "north.local", "--partitions", 1)
        owner = next(word for word in created.split() if "=iothubowner;" in word)
        self.roost("provisioning", "link", "north.local", "--target-connection-string", owner)
        chain = Hub(owner, self.hub.via).call("PUT", "/admin/certificates/fleet/issuance", {})["chain"]
        member = self.group("north", iotHubs=["north.local"])("north-1")
        assert "another hub" in refused(403, member.est, csr("north-1")).text
        device = member.obtain(Device.register)
        device.certificate.verify_directly_issued_by(x509.load_pem_x509_certificate(chain.encode()))
        replace(device, host="north.local").obtain(Device.est).check_connects()
        self.create_ca_device("north-1")
        refused(5, device.connect)


if __name__ == "__main__":
    Story.main()
