"""The Azure CLI with its extension `azure-iot`, which knows the hub by its connection string alone."""

import json
import os
import subprocess
import tempfile
import time
import unittest
from datetime import UTC, datetime, timedelta
from pathlib import Path

TIMEOUT = 180
ROOT = Path(__file__).resolve().parents[3]
CERTIFICATES = ROOT / "tests/tests/it/security/openssl"


def command(words, *values):
    return [os.environ["AZ"], "iot", *words.split(), *values, "--login", os.environ["HUB_OWNER"]]


def output(line):
    return subprocess.check_output(line, stdin=subprocess.DEVNULL, text=True, timeout=TIMEOUT)


def az(words, *values):
    return json.loads(output(command(words, *values)).strip() or "null")


def roost(words):
    return output([os.environ["HUB_BINARY"], *words.split()])


class Registry(unittest.TestCase):
    def test_twins_are_updated_and_queried(self):
        az("hub device-identity create -d twin")
        twin = az('hub device-twin update -d twin --tags {"site":"az"} --desired {"interval":10}')
        self.assertEqual(twin["properties"]["desired"]["interval"], 10)
        found = az("hub query -q", "SELECT deviceId FROM devices WHERE tags.site = 'az'")
        self.assertEqual(found, [{"deviceId": "twin"}])

    def test_a_key_is_renewed_for_a_device_that_is_listed_twice(self):
        az("hub device-identity create -d renewed --edge-enabled")
        renewed = az("hub device-identity renew-key -n any -d renewed renewed --kt secondary")
        self.assertEqual(renewed["rotatedKeys"][0]["id"], "renewed")

    def test_empty_keys_are_regenerated(self):
        empty = [f"authentication.symmetricKey.{name}Key=" for name in ("primary", "secondary")]
        for kind, identity in [("device", "-d keys"), ("module", "-d keys -m m")]:
            before = az(f"hub {kind}-identity create {identity}")["authentication"]["symmetricKey"]
            after = az(f"hub {kind}-identity update {identity} --set", *empty)["authentication"]["symmetricKey"]
            self.assertTrue(all(after[name] and after[name] != before[name] for name in before), kind)

    def test_an_edge_device_becomes_an_ordinary_one(self):
        az("hub device-identity create -d former --edge-enabled")
        self.assertFalse(az("hub device-identity update -d former --ee false")["capabilities"]["iotEdge"])

    def test_a_device_with_a_certificate_gets_keys(self):
        az("hub device-identity create -d signed --am x509_ca")
        updated = az("hub device-identity update -d signed --am shared_private_key")
        self.assertTrue(updated["authentication"]["symmetricKey"]["primaryKey"])

    def test_a_nested_gateway_with_a_deployment_is_imported_with_its_parent(self):
        for name in ("top", "nested"):
            az(f"hub device-identity create -d {name} --edge-enabled")
        az("hub device-identity parent set -d nested --parent-device-id top")
        az("edge deployment create -d base --tc deviceId='nested' --content", ROOT / "examples/edge/deployment.json")
        deadline = time.monotonic() + TIMEOUT
        while not az("edge deployment show -d base")["systemMetrics"]["results"]["appliedCount"]:
            self.assertLess(time.monotonic(), deadline, "the deployment was not applied")
        with tempfile.TemporaryDirectory() as folder:
            az("hub state export --aspects devices configurations -f", f"{folder}/state.json")
            az("hub state import --aspects devices configurations --replace -f", f"{folder}/state.json")
        self.assertEqual(az("hub device-identity children list -d top"), ["nested"])

    def test_a_future_job_is_scheduled(self):
        start = (datetime.now(UTC) + timedelta(days=7)).strftime("%Y-%m-%dT%H:%M:%S")
        job = az('hub job create --job-id later --jt scheduleUpdateTwin -q * --patch {"tags":{"a":1}} --start', start)
        self.assertEqual(job["updateTwin"]["etag"], "*")
        self.assertEqual([job["jobId"] for job in az("hub job list --js scheduled")], ["later"])


class Devices(unittest.TestCase):
    def test_a_simulated_device_sends_and_answers(self):
        az("hub device-identity create -d mqtt")
        simulate = command('device simulate -d mqtt --msg-count 300 --msg-interval 1 --mrc 201 --mrp {"done":true}')
        with subprocess.Popen(simulate, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as device:
            try:
                roost("monitor-events --device mqtt --count 1")
                result = az('hub invoke-device-method -d mqtt --method-name reboot --method-payload {"delay":1}')
                self.assertEqual(result, {"status": 201, "payload": {"done": True}})
                events = output(command("hub monitor-events -d mqtt --message-count 1 --timeout 5"))
                self.assertIn('"origin": "mqtt"', events)
            finally:
                device.kill()

    def test_telemetry_is_sent_over_https(self):
        az("hub device-identity create -d https")
        az("device simulate -d https --protocol http --msg-count 1 --msg-interval 1")
        self.assertIn("Ping from Az CLI", roost("monitor-events --device https --from earliest --count 1 --json"))

    def test_a_message_is_received_with_feedback(self):
        az("hub device-identity create -d heater")
        az("device c2d-message send -d heater --data heat --ack full --mid az-1")
        self.assertEqual(az("device c2d-message receive -d heater --complete")["data"], "heat")
        self.assertIn("statusCode: Success", output(command("hub monitor-feedback -d heater --wait-on-msg az-1")))

    def test_a_file_is_uploaded(self):
        az("hub device-identity create -d camera")
        path = CERTIFICATES / "device.pem"
        az("device upload-file -d camera --content-type text/plain --file-path", path)
        self.assertEqual(roost("files get camera/device.pem -"), path.read_text())


class Provisioning(unittest.TestCase):
    def test_enrollments_with_certificates_are_listed_and_disabled(self):
        name = "ca-version-1"  # The common name of the device's certificate.
        az(f"dps enrollment create --eid {name} --at x509 --cp", CERTIFICATES / "device.pem")
        az(f"dps enrollment-group create --eid {name} --cp", CERTIFICATES / "authority.pem")
        for kind, key in [("enrollment", "registrationId"), ("enrollment-group", "enrollmentGroupId")]:
            self.assertIn(name, [one[key] for one in az(f"dps {kind} list")])
            self.assertEqual(az(f"dps {kind} update --eid {name} --ps disabled")["provisioningStatus"], "disabled")

    def test_a_device_registers(self):
        az("dps enrollment create --eid new --at symmetricKey")
        scope = json.loads(roost("provisioning show --json"))["idScope"]
        result = az(f"device registration create --rid new --id-scope {scope} --host", os.environ["HUB_ADDRESS"])
        self.assertEqual(result["status"], "assigned")


if __name__ == "__main__":
    unittest.main()
