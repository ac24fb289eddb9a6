"""A hub's allow lists on every listener, and names that another hub's owner takes; in a cluster of its own."""

import argparse
import base64
import functools
import json
import os
import ssl
import urllib.parse

from dev_cluster import DevCluster, token, until
from provisioning_client import Hub
from raw_client import RawClient, packet, string

# The clients' own addresses.
OFFICE, PLANT, ELSEWHERE = "127.0.107.101", "127.0.107.102", "127.0.107.103"
KEY = base64.b64encode(bytes(range(32))).decode()
KEYS = {"symmetricKey": {"primaryKey": KEY, "secondaryKey": KEY}}
TLS = ssl.create_default_context(cafile=os.environ["REQUESTS_CA_BUNDLE"])
TLS.check_hostname = False
Client = functools.partial(RawClient, TLS)


class Story:
    def __init__(self, folder, roost):
        self.cluster = DevCluster(roost, folder)
        self.hub = Hub(self.cluster.owner, roost=roost)
        # Settings change at the first node, and clients connect to the last.
        self.host, self.node = self.hub.name, self.cluster.nodes[-1]
        self.owner = token(self.host, self.hub.parts["SharedAccessKey"], "iothubowner")
        self.service = token(self.host, self.hub.call("GET", "/admin/policies/service")["primaryKey"], "service")
        for device in ["pump", "fan", "valve"]:
            self.hub.call("PUT", f"/devices/{device}", {"authentication": {"type": "sas", **KEYS}})
        add_login(self.hub, "lamp", "first")
        self.hub.call("PUT", "/enrollments/new", {"attestation": KEYS})
        self.registration = f"{self.hub.call('GET', '/admin/provisioning')['idScope']}/registrations/new"
        self.hub.roost("files", "put", os.environ["REQUESTS_CA_BUNDLE"], "--as", "image")
        # A job hands links only to connected devices.
        pump = Client(PLANT, self.node, 8883)
        assert pump.connack("pump", f"{self.host}/pump", self.token("pump")) == 0
        self.hub.roost("job", "create", "j", "--where", "deviceId = 'pump'", "--desired", '{"a":"${file:image}"}')
        link = until("a link", lambda: self.hub.call("GET", "/twins/pump")["properties"]["desired"].get("a"))
        self.link = urllib.parse.urlsplit(link["url"]).path
        upload = self.hub.call("POST", "/devices/pump/files", {"blobName": "log"})
        self.upload = f"/{upload['containerName']}/{upload['blobName']}{upload['sasToken']}"

    def token(self, device):
        return token(f"{self.host}/devices/{device}", KEY)

    def get(self, source, path, credential="", *, method="GET", port=443, **headers):
        headers |= {"Sec-Fetch-Site": "same-origin", "X-Forwarded-For": OFFICE, "x-ms-blob-type": "BlockBlob"}
        headers |= {"Authorization": credential} if credential else {}
        return Client(source, self.node, port).request(method, path, headers).getresponse()

    def allows(self, *arguments, **options):
        response = self.get(*arguments, **options)
        assert response.status < 300 or response.status in (401, 403), (arguments, response.read())
        return response.status < 300

    def set(self, **access):
        client, body = Client(OFFICE, self.host), json.dumps({"access": access})
        response = client.request("PATCH", "/admin/hub", {"Authorization": self.owner}, body).getresponse()
        assert response.status == 200, response.read()

    def transports(self, source, port, protocol):
        return [Client(source, self.node, port), Client(source, self.node).upgrade(protocol)]

    def device_ways(self, source):
        own, registers = (self.token("pump"), token(self.registration, KEY, "registration"))
        yield self.allows(source, "/devices/pump/messages/events", own, method="POST")
        yield self.allows(source, "/devices/pump/messages/devicebound", self.owner)
        yield self.allows(source, "/devices/pump/modules", own)
        yield self.allows(source, f"/{self.registration}/register", registers, method="PUT")
        yield self.allows(source, self.upload, method="PUT")
        yield self.allows(source, self.link)
        for login in [
            ("pump", f"{self.host}/pump", own),
            ("lamp", "lamp", "first"),
            ("new", f"{self.registration}/api-version=2019-03-31", registers),
        ]:
            for client in self.transports(source, 8883, "mqtt"):
                yield {0: True, 5: False}[client.connack(*login)]
        for password in [own, self.owner]:
            for client in self.transports(source, 5671, "amqp"):
                yield client.attach(password, "/devices/pump/messages/events")
        for client in self.transports(source, 5671, "amqp"):
            yield client.sasl(self.registration, registers)

    def service_ways(self, source, credential):
        for path in ["/twins/pump", "/files/image"]:
            yield self.allows(source, path, credential)
        for client in self.transports(source, 5671, "amqp"):
            yield client.attach(credential, "/messages/devicebound")

    def sign_in(self, source):
        link = token(f"{self.host}/ui/sign-in", self.hub.parts["SharedAccessKey"], "iothubowner", 60)
        response = self.get(source, "/ui/session", link, method="POST", port=8600)
        return response.getheader("Set-Cookie", "").split(";")[0]

    def owner_ways(self, source, cookie):
        yield from self.service_ways(source, self.owner)
        for path in ["/admin/cluster", "/devices/pump/modules", "/enrollments/new"]:
            yield self.allows(source, path, self.owner)
        yield bool(self.sign_in(source))
        yield self.allows(source, "/ui/api/twins/pump", port=8600, Cookie=cookie)

    def tunnel(self, service_source, device_source):
        """Requests a stream, and tries to open its ends from these addresses."""
        device = Client(PLANT, self.node, 8883)
        assert device.connack("pump", f"{self.host}/pump", self.token("pump")) == 0
        device.send(packet(0x82, b"\0\1" + string("$iothub/streams/POST/#") + b"\0"))
        device.expect(rb"\x90\x03")
        asked = Client(OFFICE, self.node).request("POST", "/twins/pump/streams/s", {"Authorization": self.owner})
        offer = dict(urllib.parse.parse_qsl(device.expect(rb"\$rid=.*\$auth=.+")[0].decode()))
        device.send(packet(0x30, string(f"$iothub/streams/res/200/?$rid={offer['$rid']}")))
        ticket = asked.getresponse().headers
        return [
            Client(source, self.node).upgrade("any", urllib.parse.urlsplit(url).path, Authorization=f"Bearer {secret}")
            for source, url, secret in [
                (service_source, ticket["iothub-streaming-url"], ticket["iothub-streaming-auth-token"]),
                (device_source, offer["$url"], offer["$auth"]),
            ]
        ]

    def bad_settings(self):
        before = self.hub.call("GET", "/admin/hub")
        for access, cause in [
            ({"device_networks": "10.0.0.5/8"}, "host bits"),
            ({"device_networks": ""}, "empty"),
            ({"service_networks": OFFICE}, "--force"),
            ({"service_policies": "none"}, "--force"),
            ({"service_policies": "iothubowner,servce"}, "does not exist"),
        ]:
            code, message = self.hub.refusal("PATCH", "/admin/hub", {"access": access})
            assert code == 400004 and cause in message, message
        assert self.hub.call("GET", "/admin/hub") == before

    def networks(self):
        cookie = self.sign_in(ELSEWHERE)
        tunnels = [*self.tunnel(ELSEWHERE, PLANT), *self.tunnel(OFFICE, ELSEWHERE)]
        assert all(end.is_framed for end in tunnels)
        plain, fan = self.transports(ELSEWHERE, 8883, "mqtt")
        kept = Client(PLANT, self.node, 8883)
        assert plain.connack("lamp", "lamp", "first") == 0
        for client, device in [(fan, "fan"), (kept, "valve")]:
            assert client.connack(device, f"{self.host}/{device}", self.token(device)) == 0
        pump, back_end = self.transports(ELSEWHERE, 5671, "amqp")
        assert pump.attach(self.token("pump"), "/devices/pump/messages/events")
        assert back_end.attach(self.service, "/messages/devicebound")
        events = self.get(ELSEWHERE, "/messages/events/partitions/0", self.service, Accept="text/event-stream")
        assert events.status == 200

        self.set(service_networks=f"{OFFICE},fd00::/8", device_networks=PLANT)
        for client in [plain, fan, *tunnels]:
            client.await_end()
        pump.expect(b"access.device_networks")
        back_end.expect(b"access.service_networks")
        for source in [OFFICE, PLANT, ELSEWHERE]:
            for ways, allowed in [(self.device_ways(source), PLANT), (self.owner_ways(source, cookie), OFFICE)]:
                results = list(ways)
                assert set(results) == {source == allowed}, (source, allowed, results)
        assert not any(end.is_framed for end in self.tunnel(PLANT, OFFICE))
        assert all(end.is_framed for end in self.tunnel(OFFICE, PLANT))
        assert b"access.service_networks" in events.read()
        kept.send(packet(0xC0, b""))
        kept.expect(b"\xd0")
        assert b"401002" in self.get(ELSEWHERE, "/twins/pump").read(), "the address is checked before the credential"
        until(
            "a record in the feed",
            lambda: b"ipFilter" in self.get(OFFICE, "/admin/events?from=earliest&text=ipFilter", self.owner).read(),
        )

    def policies(self):
        self.set(service_networks="any", service_policies="iothubowner")
        assert not any(self.service_ways(OFFICE, self.service))
        cookie = self.sign_in(OFFICE)
        self.hub.roost("hub", "set", "access.service_policies=none", "--force")
        assert not any(self.owner_ways(OFFICE, cookie))
        assert all(self.device_ways(PLANT))
        self.cluster.recover("--reset-access")
        assert all(self.service_ways(ELSEWHERE, self.service)) and self.allows(ELSEWHERE, self.link)

    def webhook_secret(self):
        webhook = {"customAllocationDefinition": {"webhookUrl": "https://allocate.invalid/a?code=hidden"}}
        self.hub.call("PUT", "/enrollmentGroups/line", webhook)
        path = "/ui/api/enrollmentGroups/query?includeKeys=true"
        shown = self.get(OFFICE, path, method="POST", port=8600, Cookie=self.sign_in(OFFICE)).read()
        assert b"allocate.invalid" in shown and b"hidden" not in shown, shown

    def another_hub(self):
        self.cluster.run("cluster", "key")
        self.cluster.run("hub", "create", "b.test", "--partitions", "1")
        other = Hub(self.cluster.recover("--hub", "b.test"), self.host)
        add_login(self.hub, "lamp@home.test", "first")
        add_login(other, "lamp", "second")
        other.call("PATCH", "/admin/hub", {"name": "balancer.test", "aliases": ["b.test", "home.test"]})
        for user, sni in [("lamp@home.test", None), ("lamp", "home.test"), ("lamp", "balancer.test")]:
            for password, code in [("second", 0), ("first", 0), ("wrong", 4)]:
                assert Client(PLANT, self.node, 8883, sni).connack("lamp", user, password) == code, (user, password)
        other.call(
            "PATCH", "/admin/hub?force=true", {"access": {"service_networks": OFFICE, "device_networks": OFFICE}}
        )
        assert self.allows(PLANT, "/twins/pump", self.owner, Host="balancer.test")
        assert Client(PLANT, self.node, 8883, "home.test").connack("lamp", "lamp", "first") == 0
        assert other.request("GET", "/devices").status_code == 401
        self.cluster.recover("--hub", "b.test", "--reset-access")
        other.call("GET", "/devices")


def add_login(hub, device, password):
    hub.call("PUT", f"/devices/{device}", {"deviceId": device})
    hub.call("PUT", f"/devices/{device}/mqtt", {"profile": "device", "primaryPassword": password})


def main():
    parser = argparse.ArgumentParser()
    for option in ["--folder", "--roost"]:
        parser.add_argument(option, required=True)
    story = Story(**vars(parser.parse_args()))
    story.bad_settings()
    story.networks()
    story.policies()
    story.webhook_secret()
    story.another_hub()


if __name__ == "__main__":
    main()
