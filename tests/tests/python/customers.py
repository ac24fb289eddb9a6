"""A caller that is limited to customers sees and changes only their devices, on every route of both listeners.

customers.py ROOST FOLDER ADDRESS
"""

import itertools
import json
import re
import ssl
import sys
import time
import unittest
import uuid
from datetime import UTC, datetime
from pathlib import Path

import requests
from dev_cluster import TIMEOUT, DevCluster, token, until
from provisioning_client import Hub
from raw_client import RawClient

OPENAPI = json.loads((Path(__file__).parents[3] / "docs/openapi.json").read_text())
ROUTES = {(method.upper(), path): it for path, item in OPENAPI["paths"].items() for method, it in item.items()}
ROLES = ["reader", "twin-contributor", "contributor"]
ALARM = {"alarms": [{"deviceId": "{id}", "rule": "hot"}], "note": "seen"}
DESIRED = {"properties": {"desired": {"mode": "eco"}}}
METHOD = {"methodName": "reboot", "responseTimeoutInSeconds": 5}
HISTORY = {"/telemetry": [""], "/telemetry/latest": [""], "/telemetry/series": ["?field=t", "?field=u&paged=true"]}
# For each route that admits customers: queries, or else bodies. `{id}` stands for a device.
READS = {
    ("GET", "/admin/whoami"): [""],
    ("GET", "/measurements"): [""],
    ("GET", "/measurements/{name}"): [""],
    ("GET", "/devices/{id}/modules"): [""],
    **{
        ("GET", f"{root}/{{id}}{module}{rest}"): queries
        for module in ("", "/modules/{mid}")
        for root, paths in (("/devices", {"": [""], "/connection": [""], **HISTORY}), ("/twins", {"": [""]}))
        for rest, queries in paths.items()
    },
    ("GET", "/devices/{id}/readings"): ["?measurement=t", "?measurement=t&step=1year&aggregate=count,max,increase"],
    ("GET", "/messages/events/merged"): ["?device={id}&from=earliest", "?device={id}&last=50"],
    ("POST", "/devices/query"): [
        {"query": f"SELECT {rest}"}
        for rest in (
            "* FROM devices",
            "COUNT() AS n FROM devices",
            "deviceId FROM devices WHERE deviceId = '{id}' OR NOT IS_DEFINED(tags.x) ORDER BY deviceId",
            "deviceId FROM devices WHERE deviceId = '{id}'",
            "tags.customer, COUNT() AS n FROM devices GROUP BY tags.customer",
        )
    ],
    ("GET", "/fleet/values"): ["?field=t&field=secret&measurement=t", "?device={id}&field=t", "?alarms=true&max=1"],
    ("GET", "/fleet/fields"): ["", "?where=deviceId%3D'{id}'"],
    ("GET", "/readings"): [
        "?measurement=t&step=1year&aggregate=count,max,increase&by=customer,device",
        "?measurement=t&step=1year&aggregate=count&device={id}",
    ],
    ("GET", "/alarms"): ["", "?latest=true&max=1", "?device={id}", "?devicePrefix={id}"],
    ("GET", "/alarms/history"): ["", "?max=1", "?device={id}"],
    ("GET", "/alarms/mutes"): [""],
}
WRITES = {
    ("PATCH", "/twins/{id}"): [DESIRED],
    ("PATCH", "/twins/{id}/modules/{mid}"): [DESIRED],
    ("POST", "/twins/{id}/methods"): [METHOD],
    ("POST", "/twins/{id}/modules/{mid}/methods"): [METHOD],
    ("POST", "/devices/{id}/messages/devicebound"): [{"text": "hello"}],
    ("POST", "/alarms/rules/{name}/devices/{id}/acknowledge"): [""],
    ("POST", "/alarms/acknowledge"): [ALARM],
    ("POST", "/alarms/notes"): [ALARM],
    ("POST", "/alarms/clear"): [ALARM],
    ("POST", "/alarms/mutes"): [{"deviceIds": ["{id}"], "duration": "1h"}],
    ("DELETE", "/alarms/mutes/{id}"): [""],
}
# The members that hold the present time or a position.
VOLATILE = {"expiresAt", "cursor", "to", "retainedFrom", "Timestamp", "trackingId", "ExceptionMessage"}
NUMBERS = itertools.count()


def stable(value):
    if isinstance(value, dict):
        return {k: stable(v) for k, v in value.items() if k not in VOLATILE and (k != "time" or "total" not in value)}
    return [stable(it) for it in value] if isinstance(value, list) else value


def fill(template, device, **values):
    values |= {"id": device, "mid": "m", "name": "t" if template.startswith("/measurements") else "hot", "p": "0"}
    return re.sub(r"\{(\w+)}", lambda match: values.get(match[1], "-"), template)


class Dashboard(Hub):
    """The same caller, signed in at the dashboard's listener."""

    def __init__(self, hub):
        super().__init__(hub.connection_string, hub.via)
        self.session.headers["Origin"] = self.origin = f"http://{self.via}:8600"
        signed = token(f"{self.name}/ui/sign-in", self.parts["SharedAccessKey"], self.parts["SharedAccessKeyName"])
        self.session.post(f"{self.origin}/ui/session", headers={"Authorization": signed}).raise_for_status()

    def request(self, method, path, body=None, **headers):
        return self.session.request(method, f"{self.origin}/ui/api{path}", json=body, timeout=TIMEOUT)


class Customers(unittest.TestCase):
    """Each test has its own customers."""

    maxDiff = None

    @classmethod
    def setUpClass(cls):
        binary, folder, address = sys.argv[1:]
        cls.cluster = DevCluster(binary, folder, "--nodes", "1", "--partitions", "2", "--first-address", address)
        cls.addClassCleanup(cls.cluster.close)
        cls.hub = Hub(cls.cluster.owner, address, binary)
        cls.hub.call("PUT", "/measurements/t", {"sources": [{"path": "t", "time": "at"}]})
        cls.hub.call("PUT", "/alarms/rules/hot", {"raiseWhen": "measurement('t') > 50"})

    def caller(self, *customers, role="contributor"):
        name = f"portal-{next(NUMBERS)}"
        key = self.hub.call("PUT", f"/admin/policies/{name}", {"roles": [role], "customers": customers})["primaryKey"]
        text = f"HostName={self.hub.name};SharedAccessKeyName={name};SharedAccessKey={key}"
        return Hub(text, self.hub.via, self.hub.binary)

    def tag(self, device, **tags):
        return self.hub.call("PATCH", f"/twins/{device}", {"tags": tags})["tags"]

    def send(self, device, **body):
        for sender in (device, f"{device}/modules/m"):
            self.hub.call("POST", f"/devices/{sender}/messages/events", body)

    def await_alarms(self, device, count):
        until("alarms", lambda: len(self.alarms(device)) == count)

    def alarms(self, device, path="/alarms"):
        return self.hub.call("GET", f"{path}?device={device}")["alarms"]

    def add(self, device, customer, value=60, **body):
        """Creates a device with a mute and a module. Both have messages, and a past and an open alarm."""
        self.hub.call("PUT", f"/devices/{device}", {})
        self.hub.call("PUT", f"/devices/{device}/modules/m", {})
        self.tag(device, customer=customer)
        for reading, count in ((value, 2), (1, 0), (value, 2)):
            self.send(device, t=reading, **body)
            self.await_alarms(device, count)
        return self.hub.call("POST", "/alarms/mutes", {"deviceIds": [device], "duration": "1h", "note": customer})["id"]

    def responses(self, caller, samples, device):
        found = {}
        for (method, template), each in samples.items():
            for sample in each:
                query, body = (sample, None) if isinstance(sample, str) else ("", sample)
                body = json.loads(json.dumps(body).replace("{id}", device))
                response = caller.request(method, fill(template + query, device), body)
                self.assertNotIn("roost-query-plan", response.headers)
                text = re.sub(r"[Tt]racking ?I[Dd]:? ?[\w:./ -]+", "", response.text.replace(device, "DEVICE"))
                found[method, template, str(sample)] = response.status_code, stable(json.loads(text or "null"))
        return found

    def test_every_route_refuses_customers_unless_it_has_samples(self):
        admitting = {route for route, it in ROUTES.items() if any("CustomerRole" in way for way in it["security"])}
        self.assertEqual(admitting, {*READS, *WRITES})
        self.add("table", "table")
        values = {"lock": str(uuid.uuid4()), "scope": self.hub.call("GET", "/admin/provisioning")["idScope"]}
        for role in ROLES:
            caller = self.caller("table", role=role)
            for listener, (route, operation) in itertools.product((caller, Dashboard(caller)), ROUTES.items()):
                if route in admitting or {} in operation["security"]:
                    continue
                response = listener.request(route[0], fill(route[1], "table", **values))
                is_offered = listener is caller or (route[0] != "HEAD" and "does not offer" not in response.text)
                with self.subTest(role=role, route=route, text=response.text):
                    self.assertEqual(response.status_code, 401 if is_offered else 404)
        self.assertRegex(self.caller("table").run("job", "list").stderr, "limited to the devices of table")

    def test_another_customers_devices_change_no_response_and_look_unknown(self):
        for device in ("acme-1", "acme-2"):
            self.add(device, "acme")
        caller = self.caller("acme")
        listeners = caller, Dashboard(caller)
        before = [self.responses(it, READS, "acme-1") for it in listeners]
        self.assertEqual({status for status, _ in before[0].values()}, {200})
        unknown = [self.responses(it, READS | WRITES, "acme-other") for it in listeners]

        mute = self.add("acme-other", "globex", 99, secret=7)
        for device, customer in (("globex-deleted", "globex"), ("upper", "ACME"), ("nested", {"name": "acme"})):
            self.hub.call("PUT", f"/devices/{device}", {})
            self.tag(device, customer=customer)
            self.hub.call("POST", f"/devices/{device}/messages/events", {"t": "broken", "secret": 7})
        self.hub.call("DELETE", "/devices/globex-deleted", If_Match="*")
        self.hub.call("POST", "/alarms/mutes", {"deviceIds": ["acme-1", "acme-other"], "rule": "hot", "sensor": "x",
                                                "duration": "1h"})  # fmt: skip
        other = self.caller("globex")
        theirs = self.responses(other, READS, "acme-other")
        self.assertEqual([self.responses(it, READS, "acme-1") for it in listeners], before)
        self.assertEqual([self.responses(it, READS | WRITES, "acme-other") for it in listeners], unknown)
        self.assertEqual(caller.refusal("DELETE", f"/alarms/mutes/{mute}")[0], 404000)
        self.assertEqual(self.responses(other, READS, "acme-other"), theirs)
        self.assertEqual(self.hub.call("GET", "/twins/acme-other")["cloudToDeviceMessageCount"], 0)

    def test_a_role_allows_its_changes_which_name_the_customer(self):
        self.add("own", "initech")
        writes = {route: it for route, it in WRITES.items() if route[0] != "DELETE"}
        for role, count in zip(ROLES, (0, 7, 10), strict=True):
            found = self.responses(self.caller("initech", "other", role=role), writes, "own")
            self.assertEqual(sum(status != 401 for status, _ in found.values()), count, found)
        past = self.alarms("own", "/alarms/history")[0]
        self.assertRegex(past["acknowledgedBy"], r"^customer initech: policy portal-\d+$")
        caller = self.caller("initech")
        mute = caller.call("GET", "/alarms/mutes")[-1]
        self.assertRegex(mute["createdBy"], r"^customer initech: policy portal-\d+$")
        caller.call("DELETE", f"/alarms/mutes/{mute['id']}")
        self.assertIsNone(caller.call("GET", "/devices/own")["authentication"]["symmetricKey"]["primaryKey"])
        self.assertEqual(caller.call("GET", "/measurements/t")["sources"], [])

        window = {"days": ["mon"], "from": "08:00", "to": "09:00"}
        for request in [
            ("PATCH", "/twins/own", {"tags": {"site": "a"}}),
            ("PATCH", "/twins/own", {"tags": None}),
            ("PATCH", "/twins/own/modules/m", {"tags": {"site": "a"}}),
            ("POST", "/devices/query", {"query": "SELECT * FROM devices.modules"}),
            ("POST", "/devices/query", {"query": "SELECT * FROM devices.jobs"}),
            ("POST", "/alarms/mutes", {"rule": "hot", "duration": "1h"}),
            ("POST", "/alarms/mutes", {"deviceIds": ["own"], "window": window}),
            ("PATCH", "/twins/own", {"tags": {"customer": None}}),
            ("GET", "/devices/own/telemetry?source=deviceAlarmEvents"),
            ("GET", "/devices/own/modules/m/telemetry?source=Telemetry&source=twinChangeEvents"),
            ("GET", "/messages/events/merged"),
            ("GET", "/messages/events/merged?device=own&source=twinChangeEvents"),
        ]:
            self.assertEqual(caller.refusal(*request)[0], 401002, request)
        caller.call("PATCH", "/twins/own", {"tags": {"customer": "initech"}, **DESIRED})
        self.assertEqual(caller.call("GET", "/alarms?rule=unknown")["alarms"], [])
        for command in (("list",), ("show", "own")):
            self.assertRegex(caller.run("device", *command).stdout, r"(?m)^own\b")

    def test_a_customer_cannot_act_as_its_device(self):
        self.add("signed", "signer")
        caller = self.caller("signer")
        signed = token(
            f"{caller.name}/devices/signed", *map(caller.parts.get, ("SharedAccessKey", "SharedAccessKeyName"))
        )
        client = RawClient(
            ssl.create_default_context(cafile=self.cluster.ca), caller.via, caller.via, 8883, caller.name
        )
        self.addCleanup(client.socket.close)
        self.assertEqual(client.connack("signed", f"{caller.name}/signed/?api-version=2021-04-12", signed), 5)

    def stream(self, caller, device):
        signed = token(caller.name, caller.parts["SharedAccessKey"], caller.parts["SharedAccessKeyName"])
        headers = {"Authorization": signed, "Accept": "text/event-stream"}
        url = f"https://{caller.via}/messages/events/merged?device={device}"
        return self.enterContext(requests.get(url, headers=headers, stream=True, timeout=TIMEOUT))

    def test_a_handover_hides_the_history_and_ends_the_former_customers_streams_and_alarms(self):
        self.add("moved", "seller", 7654.5, earlier=1)
        seller, buyer = self.caller("seller"), self.caller("buyer")
        self.assertNotIn("customerSince", self.hub.call("GET", "/twins/moved")["tags"])
        seller.call("POST", "/alarms/notes", json.loads(json.dumps(ALARM).replace("{id}", "moved")))
        self.assertIn("7654.5", str(self.responses(seller, READS, "moved")))
        stream, buffered_at = self.stream(seller, "moved"), time.time()

        since = self.tag("moved", customer="buyer", customerSince="2020-01-01")["customerSince"]
        self.assertGreater(since, "2026")
        self.assertNotRegex(str(self.responses(buyer, READS, "moved")), "7654|earlier|seller|seen")
        self.send("moved", t=20.25)
        self.assertRegex(stream.text, "event: error\ndata: .*404001")
        self.assertNotIn("20.25", stream.text)
        self.await_alarms("moved", 0)
        self.assertEqual(self.alarms("moved", "/alarms/history")[0]["reason"], "handedOver")
        self.send("moved", t=61)
        self.await_alarms("moved", 2)
        seen = self.responses(buyer, READS, "moved")
        self.assertNotRegex(str(seen), "7654|earlier|seller|seen")
        self.assertEqual({status for status, _ in seen.values()}, {200})
        self.assertEqual(len(buyer.call("GET", "/alarms")["alarms"]), 2)
        self.assertEqual(self.responses(seller, READS, "moved"), self.responses(seller, READS, "never"))

        def count():
            return buyer.call("GET", "/readings?measurement=t&aggregate=count")["rows"][0]["count"]

        self.send("moved", t=2, at=buffered_at)
        self.assertEqual(count(), 4)
        self.tag("moved", customerSince="2020-01-01")
        self.assertEqual(count(), 12)

    def test_a_handover_hides_the_readings_that_the_device_has_buffered_and_their_alarms(self):
        self.hub.call("PUT", "/devices/late", {})
        self.hub.call("PUT", "/devices/late/modules/m", {})
        self.tag("late", customer="lender")
        rules = {
            "field": {"raiseWhen": "$body.t > 50"},
            "window": {"raiseWhen": "max('t', '1h') > 50"},
            "timed": {"raiseWhen": "$body.u > 50", "timeFrom": "$body.ts"},
        }
        for name, rule in rules.items():
            self.hub.call("PUT", f"/alarms/rules/{name}", rule | {"targetCondition": "deviceId = 'late'"})
            self.addCleanup(self.hub.call, "DELETE", f"/alarms/rules/{name}")
        buffered_at = time.time() - 60
        self.tag("late", customer="borrower")
        borrower = self.caller("borrower")
        self.send("late", t=7654.5, secret=7654.5, at=buffered_at)
        self.send("late", t=7654.5, u=7654.5, at=buffered_at, ts=buffered_at)
        # The rules on the measurement raise an alarm for the module too.
        self.await_alarms("late", 6)
        self.tag("late", customerSince=datetime.fromtimestamp(buffered_at + 1, UTC).isoformat())
        self.assertEqual(borrower.call("GET", "/alarms")["alarms"], [])
        for action in ("acknowledge", "notes", "clear"):
            hidden = {"alarms": [{"deviceId": "late", "rule": "field"}], "note": "mine"}
            self.assertEqual(borrower.call("POST", f"/alarms/{action}", hidden)["done"], 0)
        self.assertNotIn("7654", str(self.responses(borrower, READS, "late")))
        self.assertIn("7654", str(self.hub.call("GET", "/devices/late/telemetry")))

        for sender in ("late/modules/m", "late"):
            self.hub.call("POST", f"/devices/{sender}/messages/events", {"t": 61, "u": 62, "ts": time.time() + 1})
        until("the customer's alarms", lambda: len(borrower.call("GET", "/alarms")["alarms"]) == 6)
        self.assertNotIn("7654", str(self.responses(borrower, READS, "late")))
        self.assertEqual(self.alarms("late", "/alarms/history"), [])
        self.assertEqual(borrower.call("GET", "/devices/late/telemetry/latest")["fields"]["t"]["value"], 61)

    def test_a_handover_hides_the_messages_that_were_created_before_it(self):
        def send(header, created, **body):
            created = datetime.fromtimestamp(created, UTC).isoformat()
            self.hub.call("POST", "/devices/stamped/messages/events", body, **{header: created})

        self.hub.call("PUT", "/devices/stamped", {})
        self.tag("stamped", customer="tenant")
        self.cluster.run("measurement", "set", "w", "--path", "w", "--keep", "30d")
        self.addCleanup(self.cluster.run, "measurement", "delete", "w", "--force")
        self.tag("stamped", customer="successor")
        successor = self.caller("successor")
        for header in ("iothub-creation-time-utc", "iothub-app-iothub-creation-time-utc"):
            send(header, time.time() - 60, t=7654.5, w=7654.5, secret=7654.5)
        self.assertNotIn("7654", str(self.responses(successor, READS, "stamped")))
        table = "/fleet/values?field=secret&measurement=w"
        self.assertNotIn("7654", str(successor.call("GET", table)))
        self.assertIn("7654", str(self.hub.call("GET", table + "&device=stamped")))
        yesterday = (int(time.time()) // 86400 - 1) * 86400_000
        report = f"/readings?measurement=w&aggregate=max&step=1d&from={yesterday}"
        self.assertNotIn("7654", str(successor.call("GET", report)))
        self.assertIn("7654", str(self.hub.call("GET", report)))
        send("iothub-creation-time-utc", time.time() + 1, w=21)
        self.assertEqual(successor.call("GET", report)["rows"][-1]["max"], 21)
        send("iothub-creation-time-utc", time.time() + 1, secret=822.5, w=823.5)
        send("iothub-creation-time-utc", time.time() - 60, secret=7654.5, w=7654.5)
        shown = str(successor.call("GET", table))
        self.assertEqual([it in shown for it in ("822.5", "823.5", "7654")], [True, True, False], shown)

        # A clock that is not set says nothing about the handover.
        for created, value in ((time.time() + 1, 61), (0, 62)):
            send("iothub-creation-time-utc", created, t=value)
            self.assertEqual(successor.call("GET", "/devices/stamped/telemetry/latest")["fields"]["t"]["value"], value)
        until("an alarm", lambda: successor.call("GET", "/alarms")["alarms"])
        send("iothub-creation-time-utc", time.time() - 60, t=7654.5)
        self.assertNotIn("7654", str(self.responses(successor, READS, "stamped")))

    def test_a_device_whose_clock_is_years_behind_still_raises_and_clears_alarms_after_a_handover(self):
        self.hub.call("PUT", "/devices/slow", {})
        self.tag("slow", customer="before")
        self.tag("slow", customer="after")
        for value, count in ((7654.5, 1), (20, 0)):
            header = {"iothub-creation-time-utc": "2016-02-11T16:28:00Z"}
            self.hub.call("POST", "/devices/slow/messages/events", {"t": value}, **header)
            self.await_alarms("slow", count)
            self.assertNotRegex(str(self.responses(self.caller("after"), READS, "slow")), "7654|'rule': 'hot'")

    def test_a_batch_that_straddles_a_handover_shows_the_customer_only_its_later_readings(self):
        self.hub.call("PUT", "/devices/straddling", {})
        self.tag("straddling", customer="first-owner")
        self.hub.call("PUT", "/measurements/v", {"sources": [{"path": "log[*].v", "time": "at"}]})
        self.addCleanup(self.hub.call, "DELETE", "/measurements/v")
        rules = {"item": "$body.log[0].v > 50", "any": "field('log[*].v') > 50", "top": "$body.t > 50"}
        for name, condition in (rules | {"measured": "measurement('v') > 50"}).items():
            rule = {"raiseWhen": condition, "targetCondition": "deviceId = 'straddling'"}
            self.hub.call("PUT", f"/alarms/rules/{name}", rule)
            self.addCleanup(self.hub.call, "DELETE", f"/alarms/rules/{name}")
        self.tag("straddling", customer="next-owner")
        log = [{"at": time.time() - 60, "v": 7654.5}, {"at": time.time() + 1, "v": 61}]
        body = {"log": log, "t": 7654.5, "at": log[0]["at"]}
        self.hub.call("POST", "/devices/straddling/messages/events", body)
        self.await_alarms("straddling", 5)
        self.assertEqual({it["rule"] for it in self.alarms("straddling")}, {*rules, "measured", "hot"})
        customer = self.caller("next-owner")
        self.assertEqual(customer.call("GET", "/alarms?latest=true")["alarms"], [])
        table = customer.call("GET", "/fleet/values?field=t&measurement=v")
        self.assertNotIn("7654", str(table))
        self.assertIn("'value': 61", str(table))

    def test_a_handover_makes_the_queued_messages_expire_and_another_change_does_not(self):
        def send(caller):
            caller.call("POST", "/devices/queued/messages/devicebound", {"open": True})

        def counts():
            return [self.cluster.run("c2d", it, "queued", "--json").count("\n") for it in ("list", "dead-letters")]

        self.hub.call("PUT", "/devices/queued", {})
        send(self.hub)
        self.tag("queued", customer="sender")
        send(self.caller("sender"))
        self.tag("queued", customer="sender", site="north")
        self.assertEqual(counts(), [2, 0])
        self.tag("queued", customer="heir")
        self.assertEqual(self.hub.request("GET", "/devices/queued/messages/devicebound").status_code, 204)
        self.assertEqual(counts(), [0, 2])
        send(self.caller("heir"))
        self.assertEqual(self.hub.request("GET", "/devices/queued/messages/devicebound").status_code, 200)

    def test_a_new_device_does_not_show_the_history_of_an_earlier_one_with_its_id(self):
        self.add("reused", "first", 7654.5, earlier=1)
        self.hub.call("DELETE", "/devices/reused", If_Match="*")
        self.hub.call("PUT", "/devices/reused", {})
        self.hub.call("PUT", "/devices/reused/modules/m", {})
        self.tag("reused", customer="second")
        self.send("reused", t=20.25)
        seen = str(self.responses(self.caller("second"), READS, "reused"))
        self.assertIn("20.25", seen)
        self.assertNotRegex(seen, "7654|earlier|'first'")

    def test_a_restored_device_does_not_show_the_history_of_those_who_had_it_after_the_backup(self):
        backup = self.cluster.folder / "devices.backup"
        for device in ("tagged", "untagged"):
            self.hub.call("PUT", f"/devices/{device}", {})
        self.tag("tagged", customer="former")
        self.cluster.run("backup", backup)
        for device in ("tagged", "untagged"):
            self.tag(device, customer="later")
            self.hub.call("POST", f"/devices/{device}/messages/events", {"t": 1})
            self.hub.call("DELETE", f"/devices/{device}", If_Match="*")
        self.cluster.run("restore", backup, "--missing", "--yes")
        caller = self.caller("former")
        for device in ("tagged", "untagged"):
            self.tag(device, customer="former")
            self.assertEqual(caller.call("GET", f"/devices/{device}/telemetry")["events"], [])
            self.tag(device, customerSince="2020-01-01")
            self.assertEqual(len(caller.call("GET", f"/devices/{device}/telemetry")["events"]), 1)

    def test_a_stream_ends_when_its_policy_loses_a_customer_or_its_key(self):
        self.add("watched", "watcher")
        for change in (("update", "--role", "reader", "--customer", "nobody"), ("rotate-key", "primary", "--yes")):
            caller = self.caller("watcher")
            stream = self.stream(caller, "watched")
            self.cluster.run("policy", change[0], caller.parts["SharedAccessKeyName"], *change[1:])
            self.assertRegex(stream.text, "event: error\ndata: .*401003")

    def test_a_caller_has_limits_on_requests_and_mutes(self):
        self.add("busy", "busy")
        caller = self.caller("busy")
        mute = {"deviceIds": ["busy"], "duration": "1h"}
        self.assertEqual(
            [caller.request("POST", "/alarms/mutes", mute).status_code for _ in range(11)], [200] * 10 + [409]
        )
        self.hub.call("POST", "/alarms/mutes", mute)
        self.assertEqual([self.stream(caller, "busy").status_code for _ in range(17)], [200] * 16 + [429])
        self.caller("busy").call("GET", "/twins/busy")

    def test_a_policy_stays_limited_and_bad_ones_change_nothing(self):
        done = self.cluster.command("policy", "create", "kept", "--role", "reader", "--customer", "Typo")
        self.assertIn("no device has tags.customer = 'Typo'", done.stderr)
        shown = self.cluster.run("policy", "update", "kept", "--role", "contributor")
        self.assertIn("role contributor, for the devices of Typo", shown)
        before = self.hub.call("GET", "/admin/policies")
        for name, body in [
            ("kept", {"roles": ["owner"]}),
            ("kept", {"rights": "ServiceConnect"}),
            ("service", {"roles": ["reader"], "customers": ["a"]}),
            ("new", {"roles": ["consumer"], "customers": ["a"]}),
            ("new", {"roles": ["reader"], "rights": "RegistryRead", "customers": ["a"]}),
            *(
                ("new", {"roles": ["reader"], "customers": it})
                for it in ([], [""], ["x" * 65], [*map(str, range(101))])
            ),
        ]:
            self.assertEqual(self.hub.refusal("PUT", f"/admin/policies/{name}", body)[0], 400004, body)
        self.assertEqual(self.hub.call("GET", "/admin/policies"), before)
        self.cluster.run("policy", "delete", "kept", "--yes")
        self.assertIsNone(self.hub.find("/admin/policies/kept"))

    def test_z_a_backup_keeps_the_limit_and_the_handover(self):
        """Runs last, because it adds a second hub."""
        self.add("saved", "before", 7654.5)
        self.tag("saved", customer="after")
        self.send("saved", t=20.25)
        caller = self.caller("after")
        self.cluster.run("backup", self.cluster.folder / "hub.backup")
        self.cluster.run("cluster", "key")
        self.cluster.run("restore", self.cluster.folder / "hub.backup", "--cluster", "--name", "copy.local")
        copy = Hub(caller.connection_string.replace(caller.name, "copy.local"), caller.via)
        (row,) = copy.call("GET", "/readings?measurement=t&aggregate=max")["rows"]
        self.assertEqual((row["max"], copy.refusal("GET", "/devices")[0]), (20.25, 401002))


if __name__ == "__main__":
    assert unittest.main(argv=sys.argv[:1], exit=False).result.wasSuccessful()
    print("ok")
