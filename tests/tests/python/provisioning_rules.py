#!/usr/bin/env python3
"""The rules of provisioning in one hub: strangers, bad input, registering again, certificates, and the commands."""

import argparse
import base64
import json
import os
import pathlib
import queue

from dev_cluster import TIMEOUT, sign, token
from paho.mqtt import client as mqtt
from provisioning_client import Device, Hub, certificates

KEY = base64.b64encode(bytes(range(32))).decode()
OTHER_KEY = base64.b64encode(bytes(range(1, 33))).decode()


def with_key(key):
    return {"type": "symmetricKey", "symmetricKey": {"primaryKey": key, "secondaryKey": key}}


def connect(device):
    """Gives an MQTT client that has not subscribed, and a queue that begins with the code of its CONNACK."""
    client, heard = mqtt.Client(device.name), queue.Queue()
    client.tls_set(os.environ["REQUESTS_CA_BUNDLE"], device.certificate)
    client.username_pw_set(
        f"{device.scope}/registrations/{device.name}/api-version=2019-03-31", device.key and device.token()
    )
    client.on_connect = lambda _client, _data, _flags, code: heard.put(code)
    client.on_publish = lambda *_: heard.put("PUBACK")
    client.on_message = lambda _client, _data, message: heard.put((message.topic, message.qos, message.payload))
    client.on_disconnect = lambda *_: heard.put("closed")
    client.connect(device.host, 8883)
    client.loop_start()
    return client, heard


class Story:
    def __init__(self, given):
        self.hub, self.name, self.folder = Hub(given.owner, roost=given.roost), given.name, given.folder
        self.scope = self.hub.call("GET", "/admin/provisioning")["idScope"]

    def device(self, suffix, key=None, pem=None):
        return Device(
            self.hub.name, self.scope, f"{self.name}-{suffix}", key, pem and f"{self.folder}/{self.name}-{pem}.pem"
        )

    def enroll(self, suffix, **fields):
        self.hub.put(f"/enrollments/{self.name}-{suffix}", {"attestation": with_key(KEY), **fields})
        return self.device(suffix, KEY)

    def strangers(self):
        known = self.enroll("known")
        self.hub.roost("enrollment", "create", self.name, "--group", "--ca", self.name)
        expired, elsewhere = self.device("known", KEY), self.device("known", KEY)
        expired.seconds, elsewhere.scope = -5, "0ne00000000"
        with_token_of_another = self.device("known", KEY)
        with_token_of_another.token = lambda: token(f"{self.scope}/registrations/other", KEY)
        strangers = [
            self.device("known", OTHER_KEY),
            self.device("unknown", KEY),
            self.device("known"),
            expired,
            elsewhere,
        ]
        strangers += [with_token_of_another, self.device("root-1", pem="root-0"), self.device("known", pem="root-0")]
        strangers += [self.device("stranger-0", pem="stranger-0"), self.device("expired-0", pem="expired-0")]
        for stranger in strangers:
            for method, path in [("PUT", "/register"), ("GET", "/operations/0"), ("POST", "")]:
                body = stranger.request(method, path, json={"tpm": {}}).json()
                assert body.pop("trackingId") and body.pop("timestampUtc"), body
                assert body == {"errorCode": 401002, "message": "the credentials were not accepted"}, vars(stranger)
            client, heard = connect(stranger)
            assert heard.get(timeout=TIMEOUT) == 5, vars(stranger)
            client.disconnect()
            assert self.hub.find(f"/registrations/{stranger.name}") is None
        for body, field in [
            ({"tpm": {}}, "tpm"),
            ({"csr": "AA=="}, "csr"),
            ({"registrationId": "x"}, "registrationId"),
            (5, "body"),
        ]:
            error = known.request("PUT", "/register", json=body).json()
            assert error["errorCode"] == 400004 and f"invalid {field}" in error["message"], error
        assert known.request("POST", "").json()["errorCode"] == 404201

    def bad_enrollments(self):
        own = certificates(f"{self.folder}/{self.name}-own-0.pem")[0]
        for fields, cause in [
            ({"registrationId": "other"}, "invalid registrationId"),
            ({"attestation": {"type": "tpm"}}, "tpm is not supported"),
            ({"attestation": with_key("c2hvcnQ=")}, "attestation.symmetricKey.primaryKey"),
            (
                {"attestation": {"x509": {"clientCertificates": {"primary": {"certificate": "no"}}}}},
                "primary.certificate",
            ),
            ({"attestation": {"x509": {"clientCertificates": {"primary": {"certificate": own}}}}}, "common name"),
            ({"initialTwin": {"tags": {"a.b": 1}}}, "initialTwin.tags"),
            ({"iotHubs": ["elsewhere.example"]}, "invalid iotHubs"),
            ({"allocationPolicy": "custom"}, "webhookUrl"),
            ({"deviceId": "a/b"}, "invalid deviceId"),
        ]:
            code, message = self.hub.refusal("PUT", f"/enrollments/{self.name}-bad", fields)
            assert code == 400004 and cause in message, (fields, message)
        assert self.hub.refusal("GET", f"/enrollments/{self.name}-bad")[0] == 404201
        assert self.hub.refusal("PUT", "/enrollments/a%20b", {})[0] == 400004
        assert self.hub.refusal("POST", "/enrollments/query", {"query": "SELECT * WHERE x = 1"})[0] == 400004
        second = {"attestation": {"x509": {"caReferences": {"primary": self.name}}}}
        assert self.hub.refusal("PUT", f"/enrollmentGroups/{self.name}-second", second)[0] == 409000

    def rights(self):
        policy = self.hub.call("GET", "/admin/policies/registryReadWrite")
        writer = Hub(
            f"HostName={self.hub.name};SharedAccessKeyName=registryReadWrite;SharedAccessKey={policy['primaryKey']}"
        )
        path, webhook = f"/enrollments/{self.name}-rights", {"webhookUrl": "https://allocate.invalid/a?code=secret"}
        for fields in [{"initialTwin": {"tags": {"a": 1}}}, {"customAllocationDefinition": webhook}]:
            assert writer.refusal("PUT", path, fields)[0] == 401002
        self.enroll("rights", initialTwin={"tags": {"a": 1}}, customAllocationDefinition=webhook)
        seen = writer.call("GET", path)
        assert "initialTwin" not in seen and "secret" not in json.dumps(seen) and KEY not in json.dumps(seen), seen
        other_version = {**seen["customAllocationDefinition"], "apiVersion": "1"}
        for change in [{"allocationPolicy": "hashed"}, {"customAllocationDefinition": other_version}]:
            assert writer.refusal("PUT", path, {**seen, **change})[0] == 401002
        writer.call("PUT", path, {**seen, "provisioningStatus": "disabled"})
        exported = self.hub.roost("enrollment", "export").splitlines()
        kept = next(json.loads(line) for line in exported if f'"{self.name}-rights"' in line)
        assert kept["initialTwin"]["tags"] == {"a": 1} and kept["attestation"] == with_key(KEY), kept
        assert kept["customAllocationDefinition"] == {**webhook, "apiVersion": "2021-10-01"}, kept

    def registering_again(self):
        device = self.enroll("again", deviceId=f"{self.name}-Pump", initialTwin={"properties": {"desired": {"a": 1}}})
        path, first = f"/devices/{self.name}-Pump", device.register()
        identity = self.hub.call("GET", path)
        assert device.register() == first == device.request("POST", "").json()
        assert self.hub.call("GET", path) == identity, "a device that registers at every boot writes nothing"
        assert device.request("GET", "/operations/ffffffffffffffff").json()["errorCode"] == 404201

        self.hub.call("PATCH", f"/twins/{self.name}-Pump", {"properties": {"desired": {"a": 2}}})
        self.hub.call("PUT", path, {**identity, "status": "disabled"}, If_Match="*")
        self.enroll("again", deviceId=f"{self.name}-Pump", attestation=with_key(OTHER_KEY))
        device.key = OTHER_KEY
        assert device.register()["substatus"] == "reprovisionedToInitialAssignment"
        after = self.hub.call("GET", path)
        assert (after["status"], after["generationId"]) == ("disabled", identity["generationId"]), after
        assert after["authentication"]["symmetricKey"]["primaryKey"] == OTHER_KEY
        assert self.hub.call("GET", f"/twins/{self.name}-Pump")["properties"]["desired"]["a"] == 2
        self.hub.roost("enrollment", "disable", device.name)
        assert device.register()["status"] == "disabled"
        self.hub.roost("enrollment", "enable", device.name)
        assert device.register()["status"] == "assigned"

        for suffix, key, outcome in [("adopted", KEY, ("assigned", None)), ("foreign", OTHER_KEY, ("failed", 409000))]:
            authentication = {"type": "sas", "symmetricKey": with_key(key)["symmetricKey"]}
            self.hub.call(
                "PUT",
                f"/devices/{self.name}-{suffix}",
                {"deviceId": f"{self.name}-{suffix}", "authentication": authentication},
            )
            state = self.enroll(suffix).register()
            assert (state["status"], state.get("errorCode")) == outcome, state
        assert (
            self.hub.call("GET", f"/devices/{self.name}-foreign")["authentication"]["symmetricKey"]["primaryKey"]
            == OTHER_KEY
        )

    def other_enrollments(self):
        """A group neither sees nor takes what another enrollment has registered."""
        groups = [f"{self.name}-{suffix}" for suffix in ["good", "leaked"]]
        good, leaked = (sign(KEY, group) for group in groups)
        for group, key in zip(groups, [good, leaked], strict=True):
            self.hub.call("PUT", f"/enrollmentGroups/{group}", {"attestation": with_key(key)})
        member, other = (self.device("member", sign(key, f"{self.name}-member")) for key in [good, leaked])
        operation = member.begin()
        state = member.finish(operation)
        for seen in [other.request("POST", "").json(), other.register()]:
            assert seen.get("errorCode") == 409000 and "assignedHub" not in seen, seen
        assert "assignedHub" not in other.request("GET", f"/operations/{operation}").text
        self.hub.roost("enrollment", "disable", groups[1])
        disabled = {"registrationId": member.name, "status": "disabled"}
        assert other.register() == other.request("POST", "").json() == disabled
        assert member.request("POST", "").json() == state

        single = self.enroll("single")
        single.register()
        self.hub.call("DELETE", f"/enrollments/{single.name}")
        paths = [f"/devices/{single.name}", f"/registrations/{single.name}"]
        before = [self.hub.call("GET", path) for path in paths]
        single.key = sign(good, single.name)
        assert [single.register().get("errorCode") for _ in range(2)] == [409000] * 2
        assert [self.hub.call("GET", path) for path in paths] == before
        self.hub.call("DELETE", paths[0], If_Match="*")
        assert single.register()["status"] == "assigned"

        self.hub.roost("enrollment", "enable", groups[1])
        self.hub.roost("enrollment", "disable", groups[0])
        assert other.register()["status"] == "assigned"
        for group in groups:
            self.hub.call("DELETE", f"/enrollmentGroups/{group}")

    def nearest_certificate(self):
        intermediate = pathlib.Path(self.folder, "intermediate.pem")
        intermediate.write_text(
            certificates(f"{self.folder}/{self.name}-line-0.pem")[1].replace("\n", "\r\n"), "utf-16"
        )
        self.hub.roost(
            "enrollment", "create", f"{self.name}-line", "--group", "--certificate", str(intermediate), "--edge"
        )
        self.hub.roost("enrollment", "disable", f"{self.name}-line")
        assert self.device("line-0", pem="line-0").register()["status"] == "disabled"
        assert self.hub.find(f"/registrations/{self.name}-line-0") is None
        assert self.device("line-1", pem="line-1").register()["status"] == "assigned"
        self.hub.roost("enrollment", "enable", f"{self.name}-line")
        assert self.device("line-0", pem="line-0").register()["status"] == "assigned"
        assert self.hub.call("GET", f"/devices/{self.name}-line-0/modules/$edgeHub")
        listed = json.loads(self.hub.roost("registration", "list", "--group", f"{self.name}-line", "--json"))
        assert [one["registrationId"] for one in listed] == [f"{self.name}-line-0"], listed

    def mqtt_habits(self):
        """An empty body, no subscription, and the PUBACK before the answer."""
        client, heard = connect(self.enroll("mqtt"))
        assert heard.get(timeout=TIMEOUT) == 0
        client.publish("$dps/registrations/PUT/iotdps-register/?$rid=1", qos=1)
        assert heard.get(timeout=TIMEOUT) == "PUBACK"
        topic, qos, body = heard.get(timeout=TIMEOUT)
        assert (topic, qos) == ("$dps/registrations/res/202/?$rid=1&retry-after=1", 1)
        client.publish(
            f"$dps/registrations/GET/iotdps-get-operationstatus/?$rid=2&operationId={json.loads(body)['operationId']}",
            " ",
            1,
        )
        assert heard.get(timeout=TIMEOUT) == "PUBACK"
        topic, _, body = heard.get(timeout=TIMEOUT)
        assert topic == "$dps/registrations/res/200/?$rid=2" and b'"status":"assigned"' in body, (topic, body)
        client.publish(f"devices/{self.name}-mqtt/messages/events/", "x", 1)
        assert heard.get(timeout=TIMEOUT) == "closed"
        client.disconnect()

    def commands(self):
        group = f"{self.name}-factory"
        assert self.scope in self.hub.roost(
            "enrollment", "create", group, "--group", "--primary-key", KEY, "--twin", '{"tags":{"a":1}}'
        )
        assert "exists already" in self.hub.run("enrollment", "create", group, "--group").stderr
        assert "unknown field `tag`" in self.hub.run("enrollment", "create", "x", "--twin", '{"tag":{}}').stderr
        assert (
            self.hub.roost("enrollment", "derive-key", group, "Pump-7")
            == "NnBtXQ12qzhj2xeeTdWqgcgci58pcChEjJ+u34X8wzg="
        )
        device = self.device("Made", sign(KEY, f"{self.name}-Made"))
        assert device.register()["deviceId"] == device.name
        assert json.loads(self.hub.roost("registration", "show", device.name.lower()))["enrollmentGroupId"] == group
        assert device.name in self.hub.roost("registration", "list") and group in self.hub.roost("enrollment", "list")

        exported = [line for line in self.hub.roost("enrollment", "export").splitlines() if f'Id":"{self.name}' in line]
        for line in exported:
            self.hub.roost(
                "enrollment", "delete", json.loads(line).get("registrationId") or json.loads(line)["enrollmentGroupId"]
            )
        assert device.request("POST", "").status_code == 401
        done = self.hub.run(
            "enrollment", "import", "-", text="\ufeff" + "\r\n".join([*exported, '{"registrationId":"a b"}'])
        )
        assert done.returncode != 0 and f"line {len(exported) + 1}: a b: invalid registrationId" in done.stderr, done
        assert f"imported {len(exported)} enrollments" in done.stdout, done
        assert device.register()["status"] == self.device("line-0", pem="line-0").register()["status"] == "assigned"
        self.hub.roost("registration", "delete", device.name)
        for one in [group, self.name, f"{self.name}-line"]:
            self.hub.roost("enrollment", "delete", one, "--group")


def main():
    parser = argparse.ArgumentParser()
    for option in ["--name", "--owner", "--folder", "--roost"]:
        parser.add_argument(option, required=True)
    story = Story(parser.parse_args())
    story.strangers()
    story.bad_enrollments()
    story.rights()
    story.registering_again()
    story.other_enrollments()
    story.nearest_certificate()
    story.mqtt_habits()
    story.commands()


if __name__ == "__main__":
    main()
