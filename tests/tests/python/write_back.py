#!/usr/bin/env python3
"""Every resource can be read and written back, unchanged or with one field changed, and nothing else changes."""

import base64
import sys
import unittest
from datetime import UTC, datetime, timedelta
from pathlib import Path

from dev_cluster import TIMEOUT, token, until
from provisioning_client import Hub

hub = Hub(sys.argv[1])
ROOT = Path(__file__).parents[3]
KEY = base64.b64encode(bytes(range(32))).decode()
# Members that the hub maintains.
MAINTAINED = {"etag", "version", "$version", "$metadata", "results", "updated"}
MAINTAINED |= {"statusUpdatedTime", "lastUpdatedTimeUtc", "updatedTimeUtc"}

EDGE = {"capabilities": {"iotEdge": True}}
THUMBPRINT = {"authentication": {"type": "selfSigned", "x509Thumbprint": {"primaryThumbprint": "AB" * 20}}}
AUTHORITY = {"authentication": {"type": "certificateAuthority"}}
DISABLE = {"statusReason": "stolen", "status": "disabled"}
TWIN = {"tags": {"site": "a"}, "properties": {"desired": {"limits": {"high": 1.5}, "list": [1]}}}
TWIN_CHANGES = {"tags/site": "b", "properties/desired/limits/high": 2}
CONFIGURATION = {"labels": {"team": "a"}, "metrics": {"queries": {"all": "SELECT deviceId FROM devices"}}}
CONFIGURATION_CHANGES = {"priority": 3, "labels/team": "b"}
CONTENT = {"properties.desired.limits": {"low": 1.0, "high": 2}}
LAYER = {"$edgeAgent": {"properties.desired.modules.filter": {"type": "docker"}}}
# No route leads to these servers, so the hub never connects to them.
SERVER = f"{hub.via}:9"
LOGIN = {"username": "roost", "password": "secret"}
BUS = {"connectionString": f"Endpoint=sb://{SERVER}/;SharedAccessKeyName=a;SharedAccessKey={KEY};EntityPath=b"}
STORAGE = f"BlobEndpoint=https://{SERVER}/a;AccountName=a;AccountKey={KEY}"
ENDPOINTS = {
    "http": {"url": f"https://{SERVER}/?code=secret", "token": "secret", "headers": {"x-key": "secret"}},
    "kafka": {"url": f"kafka://{SERVER}", "topic": "a"} | LOGIN,
    "postgresql": {"url": f"postgresql://{SERVER}/a?sslmode=disable", "table": "a"} | LOGIN,
    "mqtt": {"url": f"mqtt://{SERVER}", "topic": "a"} | LOGIN,
    "amqp": {"url": f"amqp://{SERVER}", "address": "a"} | LOGIN,
    "nats": {"url": f"nats://{SERVER}", "subject": "a", "token": "secret"},
    "influxdb": {"url": f"http://{SERVER}/api/v2/write?bucket=a", "token": "secret"},
    "alertmanager": {"url": f"http://{SERVER}/a,http://{SERVER}/b", "headers": {"x-key": "secret"}} | LOGIN,
    "mail": {"url": f"smtp://{SERVER}", "from": "a@example.com", "to": ["b@example.com"], "repeat": "4h"} | LOGIN,
    "chat": {"url": f"https://{SERVER}/hooks/secret?sig=secret", "format": "teams"},
    "objects": {"url": "hub://archive", "startAt": "earliest"},
    "storageContainers": {"connectionString": STORAGE, "containerName": "archive"},
    "eventHubs": BUS,
    "serviceBusQueues": BUS,
    "serviceBusTopics": BUS,
}
ROUTING = {
    "endpoints": {kind: [{"name": kind} | members] for kind, members in ENDPOINTS.items()},
    "routes": [{"name": "hot", "condition": "$body.t > 80", "endpointNames": ["objects"]}],
    "fallbackRoute": {"name": "$fallback", "endpointNames": ["events"]},
    "enrichments": [{"key": "site", "value": "$twin.tags.site", "endpointNames": ["objects"]}],
}
ROUTING_CHANGES = {"routes/0/isEnabled": False, "enrichments/0/value": "a", "endpoints/kafka/0/topic": "b"}
CEILINGS = f"/admin/hubs/{hub.call('GET', '/admin/hub')['name']}/ceilings"

# Each row has the method, the path, the first document unless the resource exists, and new values for single fields.
RESOURCES = [
    ("PUT", "/devices/keys", {}, {"authentication/symmetricKey/secondaryKey": KEY}),
    ("PUT", "/devices/thumbprint", THUMBPRINT, DISABLE),
    ("PUT", "/devices/authority", AUTHORITY, DISABLE),
    ("PUT", "/devices/child", None, DISABLE),
    ("PUT", "/devices/nested", None, DISABLE),
    ("PUT", "/devices/gateway", None, DISABLE),
    ("PUT", "/devices/gateway/modules/$edgeHub", None, {"managedBy": "me"}),
    ("PUT", "/devices/gateway/modules/$edgeAgent", None, {"managedBy": "me"}),
    ("PUT", "/devices/keys/modules/m", {}, {"managedBy": "me"}),
    ("PUT", "/devices/keys/modules/thumbprint", THUMBPRINT, {"managedBy": "me"}),
    ("PUT", "/devices/keys/mqtt", {"profile": "device", "primaryPassword": KEY}, {"profile": "tasmota"}),
    *[
        (method, f"/twins/{name}", TWIN, TWIN_CHANGES)
        for method in ("PUT", "PATCH")
        for name in ("nested", "keys/modules/m")
    ],
    *[
        ("PUT", f"/configurations/{kind}", CONFIGURATION | {"content": {f"{kind}Content": body}}, CONFIGURATION_CHANGES)
        for kind, body in {"device": CONTENT, "module": CONTENT, "modules": LAYER}.items()
    ],
    ("PUT", "/admin/routing", ROUTING, ROUTING_CHANGES),
    ("PUT", "/admin/policies/reader", {"rights": "RegistryRead"}, {"rights": "ServiceConnect", "primaryKey": KEY}),
    ("PUT", "/admin/policies/iothubowner", None, {}),
    ("PUT", "/admin/profiles/lamps", {"publish": ["lamps/{device}"]}, {"publish/0": "lights/{device}"}),
    ("PATCH", "/admin/hub", None, {"limits/max_twin_depth": 12}),
    ("PATCH", CEILINGS, {"retention.partition_size": "1TiB"}, {"limits.max_identities": 5000}),
    ("PUT", "/admin/cluster/healing", None, {"enabled": False, "afterSeconds": 900}),
    ("PATCH", "/admin/provisioning", None, {"idScope": "0ne00000001"}),
    ("PUT", "/messages/events/consumerGroups/readers", {}, {}),
]


def stable(value):
    if isinstance(value, dict):
        return {name: stable(inner) for name, inner in value.items() if name not in MAINTAINED}
    return value


def assign(document, field, value):
    *parents, last = (int(step) if step.isdigit() else step for step in field.split("/"))
    for step in parents:
        document = document[step]
    document[last] = value


class WriteBack(unittest.TestCase):
    maxDiff = None

    def write_back(self, method, path, changes):
        for change in [None, *changes.items()]:
            document = hub.call("GET", path)
            if change:
                assign(document, *change)
            hub.call(method, path, document, **({"If_Match": "*"} if "etag" in document else {}))
            self.assertEqual(stable(hub.call("GET", path)), stable(document), change)

    def test_each_resource_is_written_back(self):
        scope = hub.call("PUT", "/devices/gateway", EDGE)["deviceScope"]
        hub.call("PUT", "/devices/child", {"deviceScope": scope})
        hub.call("PUT", "/devices/nested", EDGE | {"parentScopes": [scope]})
        for method, path, first, changes in RESOURCES:
            with self.subTest(f"{method} {path}"):
                if first is not None:
                    hub.call(method, path, first)
                self.write_back(method, path, changes)

    def test_a_checkpoint_is_written_back(self):
        hub.call("PUT", "/devices/sender", {})
        hub.call("POST", "/devices/sender/messages/events", "hello")
        count = hub.call("GET", "/messages/events")["partitionCount"]
        pages = (hub.call("GET", f"/messages/events/partitions/{number}?from=earliest") for number in range(count))
        event = next(event for page in pages for event in page["events"])
        path = f"/messages/events/consumerGroups/$Default/partitions/{event['partition']}/checkpoint"
        hub.call("PUT", path, {"sequenceNumber": event["sequenceNumber"]})
        self.write_back("PUT", path, {})

    def test_a_ca_is_written_back(self):
        path = "/admin/certificates/factory"
        pem = (ROOT / "tests/tests/it/security/openssl/authority.pem").read_bytes()
        headers = {"Authorization": token(hub.name, hub.parts["SharedAccessKey"], hub.parts["SharedAccessKeyName"])}
        until("the CA", lambda: hub.session.put(f"https://{hub.via}{path}", pem, headers=headers, timeout=TIMEOUT))
        hub.call("POST", f"{path}/verification-code")
        self.write_back("PUT", path, {})
        _, message = hub.refusal("PUT", path, hub.call("GET", path) | {"isVerified": True})
        self.assertIn("isVerified must be false", message)

    def test_each_built_in_profile_is_copied(self):
        for profile in hub.call("GET", "/admin/profiles"):
            name = f"copy-{profile['name']}"
            copy = hub.call("PUT", f"/admin/profiles/{name}", profile | {"name": name})
            self.assertEqual(stable(copy), stable(profile) | {"name": name, "builtIn": False})

    def test_a_job_is_submitted_again_under_another_id(self):
        later = {"queryCondition": "*", "startTime": (datetime.now(UTC) + timedelta(days=1)).isoformat()}
        twin = {"type": "scheduleUpdateTwin", "updateTwin": TWIN}
        method = {"type": "scheduleDeviceMethod", "cloudToDeviceMethod": {"methodName": "reboot"}}
        for number, body in enumerate([twin, method, twin | {"rollout": {"waves": [1, "100%"]}}]):
            first = hub.call("PUT", f"/jobs/v2/first-{number}", body | later)
            second = hub.call("PUT", f"/jobs/v2/second-{number}", first | {"jobId": f"second-{number}"})
            for name in [*body, *later]:
                self.assertEqual(second[name], first[name])


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
