"""Who can obtain a certificate from the hub, and what ends it."""

import contextlib
from dataclasses import replace

from certificate_client import Device, csr, encode, refused
from dev_cluster import until
from issuing_hub import IssuingHub
from plain.harness import equal
from provisioning_client import Hub


def key(number):
    return encode(bytes([number]) * 32)


def check_ended(*devices):
    for device in devices:
        refused(5, device.connect)
        refused(401, device.est, csr(device.name))


def without_keys(documents):
    return {
        one.get("deviceId") or one["id"]
        for one in documents
        if one["authentication"]["type"] == "sas" and not any(one["authentication"]["symmetricKey"].values())
    }


class Story(IssuingHub):
    def delete(self, name):
        self.hub.call("DELETE", f"/devices/{name}", If_Match="*")

    def individual(self, name, primary, secondary):
        keys = {"primaryKey": key(primary), "secondaryKey": key(secondary)}
        return self.device(name, password=self.enroll(f"/enrollments/{name}", attestation={"symmetricKey": keys}))

    def policy(self, name, *access):
        created = self.roost("policy", "create", name, *access)
        return Hub(next(word for word in created.split() if "SharedAccessKey=" in word), self.hub.via)

    def export_job(self, hub, folder, status="completed"):
        url = f"https://{self.hub.name}/files/{folder}"
        job = hub.call("POST", "/jobs/create", {"type": "export", "outputBlobContainerUri": url})
        until("the export", lambda: hub.call("GET", f"/jobs/{job['jobId']}")["status"] == status)
        return f"/files/{folder}/devices.txt"

    def test_a_right_to_read_reveals_no_key_that_can_obtain_a_certificate(self):
        def check_hidden(hub, expected):
            listed = hub.call("GET", "/devices")
            equal(without_keys(listed), expected)
            equal(without_keys(hub.call("GET", f"/devices/{one['deviceId']}") for one in listed), expected)
            equal(hub.request("GET", "/admin/export").status_code, 401 if expected else 200)
            assert hub.request("GET", "/admin/export?excludeKeys=true").ok

        reader = self.policy("reading", "--rights", "RegistryRead,ServiceConnect")
        self.hub.call("PUT", "/devices/manual", {"deviceId": "manual"})
        check_hidden(reader, set())
        assert reader.request("GET", self.export_job(reader, "of-reader")).ok
        for device in [
            self.member("of-group"),
            self.member("Recased"),
            self.member("RECASED"),
            self.individual("single", 1, 2),
            self.device("serial-1", password=self.enroll("/enrollments/serial-1", deviceId="renamed")),
            self.device("serial-2", password=self.enroll("/enrollments/serial-2", ca=None, deviceId="later")),
            self.group("plain", ca=None)("without-ca"),
        ]:
            device.register(None)
        hidden = {"of-group", "Recased", "single", "renamed"}
        check_hidden(reader, hidden)
        self.enroll("/enrollments/serial-2", deviceId="later")
        hidden.add("later")
        check_hidden(reader, hidden)
        check_hidden(self.policy("writing", "--rights", "RegistryWrite"), set())
        check_hidden(self.policy("contributing", "--role", "registry-contributor"), set())
        equal(reader.request("GET", self.export_job(reader, "incomplete", "failed")).status_code, 404)
        complete = self.export_job(self.hub, "of-owner")
        equal([hub.request("GET", complete).ok for hub in (reader, self.hub)], [False, True])
        for path in ["/enrollments/single/attestationmechanism", "/enrollmentGroups/query?includeKeys=true"]:
            equal(reader.request("POST", path, {"query": "*"}).status_code, 401)

    def test_certificates_end_with_their_identity(self):
        self.roost("enrollment", "create", "certified", "--group", "--ca", "factory", "--issuing-ca", "fleet")
        for name, create_again in {
            "by-hand": self.create_ca_device,
            "by-factory": lambda name: self.from_factory(name).register(None),
            "by-same-key": lambda name: self.member(name).obtain(Device.est).check_connects(),
            "by-other-key": lambda name: self.individual(name, 1, 2).obtain(Device.est).check_connects(),
        }.items():
            old = self.member(name).obtain(Device.register)
            renewed = old.obtain(Device.renew)
            self.delete(name)
            equal([row["revoked"] for row in self.issued(name)], [True, True])
            create_again(name)
            check_ended(old, renewed)
            self.from_factory(name).check_connects()
        old = self.member("in-bulk").obtain(Device.est)
        self.hub.call("POST", "/devices", [{"id": "in-bulk", "importMode": "delete"}])
        self.create_ca_device("in-bulk")
        check_ended(old)

    def test_a_restored_device_keeps_its_own_certificates(self):
        first, revoked = (self.member(name).obtain(Device.est) for name in ("undone", "stolen"))
        self.roost("backup", self.folder / "hub.backup")
        later = first.obtain(Device.renew)
        self.roost("device", "revoke-certificates", "stolen")
        for name in ("undone", "stolen"):
            self.delete(name)
        between = self.individual("undone", 1, 2).obtain(Device.est)
        self.delete("undone")
        self.roost("restore", self.folder / "hub.backup", "--missing", "--yes")
        first.check_connects()
        later.obtain(Device.est).check_connects()
        check_ended(between, revoked)

    def test_a_registration_ends_only_the_certificates_of_a_replaced_credential(self):
        old = self.individual("board", 1, 2).obtain(Device.est)
        for keys in [(1, 2), (1, 3), (3, 1)]:
            self.individual("board", *keys).register(None)
            self.individual("board", *keys).obtain(Device.est)
            old.check_connects()
        self.individual("board", 3, 4).register(None)
        with old.connect() as connection, contextlib.suppress(ConnectionError):
            new = self.individual("board", 3, 4).obtain(Device.est)
            raise AssertionError(connection.next_of(connection.messages))
        check_ended(old)
        new.obtain(Device.renew).check_connects()
        self.individual("board", 5, 6).register(None)
        equal(self.hub.call("GET", "/devices/board")["authentication"]["symmetricKey"]["primaryKey"], key(5))
        self.individual("board", 5, 6).obtain(Device.est).check_connects()
        check_ended(new)

    def test_another_factory_certificate_replaces_the_first(self):
        factory = self.from_factory("swapped")
        old = factory.obtain(Device.register)
        factory.register(None)
        old.check_connects()
        self.from_factory("swapped").register(None)
        check_ended(old)

    def test_an_issued_certificate_registers_only_while_its_device_exists(self):
        self.roost("enrollment", "create", "issued", "--group", "--ca", "fleet", "--issuing-ca", "fleet")
        first = self.member("circular").obtain(Device.est)
        second = first.obtain(Device.register)
        self.member("circular").register(None)
        first.check_connects()
        self.delete("circular")
        refused(401002, second.register, None)
        refused(401, second.est, csr("circular"))

    def test_certificates_that_a_restored_hub_has_no_record_of_end_too(self):
        members = [self.individual(name, 1, 2) for name in ("late-deleted", "late-replaced", "late-unknown")]
        for member in members[:2]:
            member.register(None)
        self.roost("backup", self.folder / "early.backup")
        held = [replace(member.obtain(Device.est), host="copy.local") for member in members]
        self.roost("cluster", "key")
        self.roost("restore", self.folder / "early.backup", "--cluster", "--name", "copy.local")
        original = self.hub
        self.hub = Hub(original.connection_string.replace(original.name, "copy.local"), original.via)
        self.delete("late-deleted")
        self.create_ca_device("late-deleted")
        for member in members[1:]:
            self.individual(member.name, 3, 4).obtain(Device.est).check_connects()
        check_ended(*held)
        self.hub = original

    def test_a_linked_hub_hides_the_keys_too_and_only_a_certificate_that_registers_survives_a_move(self):
        created = self.roost("hub", "create", "north.local", "--partitions", 1)
        owner = next(word for word in created.split() if "=iothubowner;" in word)
        moving = self.member("moving").obtain(Device.est)
        self.roost("provisioning", "link", "north.local", "--target-connection-string", owner)
        north = Hub(owner, self.hub.via, self.cluster.binary)
        north.roost("ca", "create", "fleet")
        self.group("north", iotHubs=["north.local"])("north-1").register(None)
        shown = north.roost("policy", "create", "reading", "--rights", "RegistryRead")
        reader = Hub(next(word for word in shown.split() if "SharedAccessKey=" in word), self.hub.via)
        equal(without_keys(reader.call("GET", "/devices")), {"north-1"})
        for host in ("north.local", self.hub.name):
            self.hub.call("PUT", "/enrollmentGroups/issued", {"iotHubs": [host]}, If_Match="*")
            moving.register(None)
            replace(moving, host=host).check_connects()
        held = [
            self.group("tour", iotHubs=[host])("touring").obtain(Device.register)
            for host in (self.hub.name, "north.local", self.hub.name)
        ]
        check_ended(held[0])
        held[2].check_connects()

        print("a certificate that has moved is revoked by its issuer, which the linked hub names")
        self.hub.call("PUT", "/enrollmentGroups/issued", {"iotHubs": ["north.local"]}, If_Match="*")
        moving.register(None)
        code, message = north.refusal("POST", "/devices/moving/certificates/revoke")
        assert code == 409000 and "the hub roost.local" in message, message
        refused(5, replace(moving, host="north.local").connect)
        moving.register(None)
        replace(moving, host="north.local").check_connects()
        self.roost("device", "revoke-certificates", "moving")
        refused(5, replace(moving, host="north.local").connect)
        refused(401002, moving.register, None)
        north.roost("device", "revoke-certificates", "moving")

        print("earlier certificates that no longer register are no obstacle")
        member = self.group("tour", iotHubs=["north.local"])("touring")
        self.hub.call("DELETE", "/enrollmentGroups/issued", If_Match="*")
        issued = replace(member.obtain(Device.register), host="north.local")
        north.roost("device", "revoke-certificates", "touring")
        refused(5, issued.connect)


if __name__ == "__main__":
    Story.main()
