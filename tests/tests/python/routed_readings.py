"""Readings and decoded bodies reach PostgreSQL, InfluxDB and a webhook.

routed_readings.py ROOST FOLDER ADDRESS
"""

import gzip
import json
import re
import struct
import sys
import tempfile
import time
import unittest
from datetime import datetime
from pathlib import Path

from dev_cluster import TIMEOUT, DevCluster, token, until
from provisioning_client import Hub

sys.path.insert(0, str(Path(__file__).parents[3] / "chaos/targets"))
from databases import DOCUMENTATION, Influx, Postgres  # noqa: E402
from server import PASSWORD, USER  # noqa: E402
from webhook import Webhook  # noqa: E402

MIDNIGHT = (int(time.time()) // 86_400 - 2) * 86_400
# A day of a counter: Unix times and kWh.
DAY = [(MIDNIGHT + 900 * number, 1200 + number / 4) for number in range(96)]
CBOR = "application/cbor"
READING_ENDPOINTS = ["rows", "points", "hook"]


def as_json(readings):
    return json.dumps({"readings": [{"ts": at, "kwh": kwh} for at, kwh in readings]}).encode()


def as_cbor(readings):
    """The same tree as `as_json`, with 32-bit times and 64-bit values (RFC 8949)."""
    items = (b"\xa2\x62ts\x1a%b\x63kwh\xfb%b" % (struct.pack(">I", at), struct.pack(">d", kwh)) for at, kwh in readings)
    return b"\xa1\x68readings\x98" + bytes([len(readings)]) + b"".join(items)


class RoutedReadings(unittest.TestCase):
    """Each test has its own devices. `rows`, `points` and `hook` get readings; `events` and `telemetry` hold bodies."""

    maxDiff = None

    @classmethod
    def setUpClass(cls):
        binary, folder, address = sys.argv[1:]
        cls.cluster = DevCluster(binary, folder, "--nodes", "1", "--partitions", "2", "--first-address", address)
        cls.addClassCleanup(cls.cluster.close)
        cls.hub = Hub(cls.cluster.owner, address)
        cls.postgres, cls.influx, cls.webhook = (cls.start(kind, address) for kind in (Postgres, Influx, Webhook))
        cls.postgres.sql(re.search(r"CREATE TABLE readings .*?\);", DOCUMENTATION.read_text(), re.DOTALL).group())

        roost = cls.cluster.run
        roost("measurement", "set", "energy", "--path", "readings[*].kwh", "--time", "ts", "--unit", "kWh", "--min", 0)
        roost("measurement", "set", "flow", "--path", "samples[*].flow")
        roost("measurement", "set", "temperature", "--path", "probes.{sensor}", "--unit", "°C")
        postgres = ["postgresql", "--url", cls.postgres.url()]
        influx = ["influxdb", "--url", cls.influx.url(), "--username", USER, "--password", PASSWORD]
        signing_key = cls.webhook.endpoint()["signingKey"]
        webhook = ["http", "--url", cls.webhook.url(), "--token", PASSWORD, "--signing-key", signing_key]
        readings = ["--readings", "energy,flow,temperature"]
        endpoints = {
            "rows": [*postgres, "--table", "readings", *readings],
            "points": [*influx, *readings],
            "hook": [*webhook, *readings],
            "body-rows": [*postgres, "--table", "events"],
            "body-points": influx,
        }
        for name, (kind, *options) in endpoints.items():
            roost("endpoint", "create", kind, name, *options, "--ca-certificate", cls.cluster.ca)
            condition = "true" if name in READING_ENDPOINTS else "$body.readings[0].kwh > 7 AND whole = 'yes'"
            roost("route", "create", name, "--endpoint-name", name, "--condition", condition)

    @classmethod
    def start(cls, kind, address):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="roost-readings-"))
        server = kind(Path(folder), address, cls.cluster.folder)
        cls.addClassCleanup(server.kill)
        server.begin()
        return server

    def setUp(self):
        partitions = [partition for endpoint in self.health().values() for partition in endpoint]
        self.earlier_dead_letters = [it for partition in partitions for it in partition.get("setAside", [])]

    def send(self, device, *bodies, content_type="application/octet-stream", **properties):
        """Returns once every endpoint has got, skipped or dead-lettered the messages."""
        if not self.hub.find(f"/devices/{device}"):
            self.hub.call("PUT", f"/devices/{device}", {})
        headers = {f"iothub-app-{name}": value for name, value in properties.items()}
        headers["iothub-contenttype"] = content_type
        headers["Authorization"] = token(self.hub.name, self.hub.parts["SharedAccessKey"], "iothubowner")
        url = f"https://{self.hub.via}/devices/{device}/messages/events"
        for body in bodies:
            self.hub.session.post(url, body, headers=headers, timeout=TIMEOUT).raise_for_status()
        self.await_delivery()

    def await_delivery(self):
        until("an empty backlog", lambda: not any(it["backlog"] for rows in self.health().values() for it in rows))

    def health(self):
        return {it["endpointId"]: it["partitions"] for it in self.hub.call("GET", "/admin/routing/health")["value"]}

    def dead_letters(self, endpoint):
        """Returns the reasons of the dead letters that this test has caused."""
        letters = [it for partition in self.health()[endpoint] for it in partition.get("setAside", [])]
        return [it["reason"] for it in letters if it not in self.earlier_dead_letters]

    def sql(self, columns, rest):
        rows = self.postgres.sql(f"SELECT json_build_array({columns}) FROM {rest}")
        return [tuple(json.loads(row)) for row in rows.splitlines()]

    def rows(self, device, columns="extract(epoch FROM time), value"):
        return self.sql(columns, f"readings WHERE device_id = '{device}' ORDER BY time, sensor, ordinal")

    def series(self, query):
        return self.influx.query(query).get("series", [])

    def points(self, device, measurement="energy"):
        found = self.series(f"SELECT value FROM {measurement} WHERE device = '{device}'")
        return [(datetime.fromisoformat(at).timestamp(), value) for it in found for at, value in it["values"]]

    def arrays(self, device):
        return [json.loads(it["body"]) for it in self.webhook.read() if it["device"] == device]

    def assert_stored(self, device, readings):
        self.assertEqual(self.rows(device), readings)
        self.assertEqual(self.points(device), readings)
        self.assertEqual([self.dead_letters(name) for name in READING_ENDPOINTS], [[], [], []])

    def test_each_reading_of_a_batch_has_its_own_time_in_every_format(self):
        self.send("json", as_json(DAY))
        self.send("cbor", as_cbor(DAY), content_type=CBOR)
        self.send("gzip", gzip.compress(as_json(DAY)))
        for device in ("json", "cbor", "gzip"):
            self.assert_stored(device, DAY)
            (array,) = self.arrays(device)
            times = [datetime.fromisoformat(reading.pop("time")).timestamp() for reading in array]
            self.assertEqual(times, [at for at, _ in DAY])
            self.assertEqual(
                array, [{"measurement": "energy", "sensor": "", "value": it, "unit": "kWh"} for _, it in DAY]
            )

    def test_a_resent_batch_adds_nothing(self):
        self.send("resent", as_json(DAY[:60]), as_json(DAY[:48]), as_json(DAY), as_json(DAY))
        self.assert_stored("resent", DAY)

    def test_a_resent_batch_adds_nothing_although_its_clock_is_ahead(self):
        leads = [7200, 7260, 40 * 86_400, 41 * 86_400]
        ahead = [(int(time.time()) + lead, number) for number, lead in enumerate(leads)]
        self.send("ahead", as_json(ahead[:3]), as_json(ahead))
        self.assert_stored("ahead", ahead)

    def test_the_readings_of_a_clock_that_is_not_set_all_survive(self):
        for device, at in (("unset-32-bits", 0xFFFFFFFF), ("unset-text", "9999-12-31T23:59:59Z")):
            self.send(device, *(as_json([(at, value)]) for value in (1, 2, 2)))
            for stored in (self.rows(device), self.points(device)):
                self.assertEqual([value for _, value in stored], [1, 2, 2])
                self.assertLess(max(at for at, _ in stored), time.time() + 1)

    def test_postgresql_keeps_the_first_value_of_a_time_and_influxdb_the_last(self):
        self.send("corrected", as_json([(MIDNIGHT, 1)]), as_json([(MIDNIGHT, 2)]))
        self.assertEqual((self.rows("corrected"), self.points("corrected")), ([(MIDNIGHT, 1)], [(MIDNIGHT, 2)]))

    def test_readings_with_one_time_of_arrival_all_survive_and_a_replay_adds_none(self):
        self.send("pump", b'{"samples": [{"flow": 3}, {"flow": 3}, {"flow": 5}]}')
        for name in ("rows", "points"):
            self.cluster.run("endpoint", "replay", name, "--from", "earliest")
        self.await_delivery()
        times, values = zip(*self.rows("pump"), strict=True)
        self.assertEqual((len(set(times)), values), (1, (3, 3, 5)))
        self.assertEqual([value for _, value in self.points("pump", "flow")], [3, 3, 5])

    def test_sensors_units_and_enrichments_become_columns_and_tags(self):
        self.cluster.run("enrichment", "create", "unit", "hall B", "--endpoints", "rows,points")
        self.addCleanup(self.cluster.run, "enrichment", "delete", "unit")
        self.send("gateway", b'{"probes": {"inlet, left": 4.5, "outlet": -18}}')
        self.assertEqual(
            self.rows("gateway", "hub, measurement, sensor, value, unit, properties"),
            [
                ("roost.local", "temperature", "inlet, left", 4.5, "°C", {"unit": "hall B"}),
                ("roost.local", "temperature", "outlet", -18, "°C", {"unit": "hall B"}),
            ],
        )
        tags = {"device": "gateway", "unit": "°C", "unit_": "hall B"}
        self.assertEqual(
            [(it["tags"], it["values"][0][1]) for it in self.series("SELECT value FROM temperature GROUP BY *")],
            [(tags | {"sensor": "inlet, left"}, 4.5), (tags | {"sensor": "outlet"}, -18)],
        )

    def test_messages_without_valid_readings_are_skipped(self):
        invalid = [(MIDNIGHT - 2, -1), (MIDNIGHT - 1, "ERR")]
        self.send("quiet", b'{"battery": 80}', b"started", as_json(invalid), as_json(invalid + DAY[:1]))
        self.assert_stored("quiet", DAY[:1])
        self.assertEqual([len(array) for array in self.arrays("quiet")], [1])

    def test_an_unreadable_body_becomes_a_dead_letter_with_its_cause(self):
        self.send("broken", as_cbor(DAY)[:-3], as_json(DAY)[:-3], as_cbor(DAY[:2]), content_type=CBOR)
        self.assertEqual((self.rows("broken"), self.points("broken")), (DAY[:2], DAY[:2]))
        for name in READING_ENDPOINTS:
            cbor, text = sorted(self.dead_letters(name))
            self.assertIn("the body is not valid CBOR", cbor)
            self.assertIn("the body is not valid JSON", text)

    def test_a_binary_body_is_resent_once_it_has_a_decoder(self):
        self.send("undeclared", as_cbor(DAY))
        for name in READING_ENDPOINTS:
            (reason,) = self.dead_letters(name)
            self.assertIn("the body is binary, and no decoder matches it", reason)
        self.cluster.run("decoder", "set", "meters", "--cbor", "--device-prefix", "undeclared")
        for name in READING_ENDPOINTS:
            self.cluster.run("endpoint", "resend", name)
            until("the resend", lambda name=name: not self.dead_letters(name))
        self.assert_stored("undeclared", DAY)

    def test_without_readings_databases_get_the_decoded_tree(self):
        readings = [(MIDNIGHT, 7.5)]
        self.send("whole-cbor", as_cbor(readings), content_type=CBOR, whole="yes")
        self.send("whole-gzip", gzip.compress(as_json(readings)), gzip.compress(as_json([(MIDNIGHT, 6)])), whole="yes")
        devices = ["whole-cbor", "whole-gzip"]
        self.assertEqual(
            self.sql("device_id, body, body_bytes", "events ORDER BY device_id"),
            [(device, json.loads(as_json(readings)), None) for device in devices],
        )
        self.assertEqual(
            [(it["device"], json.loads(it["body"])) for it in self.influx.read()],
            [(device, {"readings.0.kwh": 7.5, "readings.0.ts": MIDNIGHT}) for device in devices],
        )

    def test_an_unknown_measurement_is_refused(self):
        before = self.hub.call("GET", "/admin/routing")
        error = self.cluster.run("endpoint", "update", "rows", "--readings", "flow,enrgy", fails=True)
        self.assertIn("there is no measurement enrgy, did you mean energy?", error)
        self.assertEqual(self.hub.call("GET", "/admin/routing"), before)

    def test_a_measurement_that_endpoints_read_is_not_deleted(self):
        code, message = self.hub.refusal("DELETE", "/measurements/energy")
        self.assertEqual((code, sorted(re.findall(r"endpoint (\w+)", message))), (409000, sorted(READING_ENDPOINTS)))
        self.assertEqual(self.hub.call("GET", "/measurements/energy")["unit"], "kWh")


if __name__ == "__main__":
    assert unittest.main(argv=sys.argv[:1], exit=False).result.wasSuccessful()
    print("ok")
