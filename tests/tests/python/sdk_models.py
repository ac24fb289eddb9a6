#!/usr/bin/env python3
"""Responses of the service API have what the parsers of the C# and Java service SDKs require.

The rules are those of `iothub/service` in Azure/azure-iot-sdk-csharp and of Azure/azure-iot-service-sdk-java. The
Python SDK's models require no member; they are run to check the types.
"""

import json
import re
import sys
import unittest
from datetime import UTC, datetime, timedelta

import requests
from azure.iot.hub.protocol import models
from dev_cluster import TIMEOUT, until
from provisioning_client import Hub

# A rule is a type, a regular expression, a list with the rule for all items, or a dictionary of members. A member
# whose name ends in `?` may be absent. No member may be null.
TEXT = ".+"
TIME = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,7})?Z?"
STATUS = "enabled|disabled"
CONNECTION = "Connected|Disconnected"
AUTHENTICATION = "sas|selfSigned|certificateAuthority|none"
JOB_TYPE = "scheduleUpdateTwin|scheduleDeviceMethod"
TRANSFER_STATUS = "unknown|enqueued|running|completed|failed|cancelled"

PRESENCE = {"connectionState": CONNECTION, "lastActivityTime": TIME, "cloudToDeviceMessageCount": int}
IDENTITY = PRESENCE | {"deviceId": TEXT, "etag": TEXT, "generationId": TEXT, "connectionStateUpdatedTime": TIME}
IDENTITY |= {"authentication": {"type": AUTHENTICATION}}
DEVICE = IDENTITY | {"status": STATUS, "statusUpdatedTime": TIME, "capabilities": {"iotEdge": bool}}
MODULE = IDENTITY | {"moduleId": TEXT}
SECTION = {"$version": int, "$metadata": {"$lastUpdated": TIME}}
TWIN = PRESENCE | {
    "deviceId": TEXT,
    "etag": TEXT,
    "version": int,
    "status": STATUS,
    "authenticationType": AUTHENTICATION,
    "tags?": dict,
    "parentScopes?": [TEXT],
    "capabilities?": {"iotEdge": bool},
    "properties": {"desired": SECTION, "reported": SECTION},
}
METRICS = {"results": dict, "queries": dict}
CONFIGURATION = {"id": TEXT, "priority": int, "createdTimeUtc": TIME, "lastUpdatedTimeUtc": TIME, "content": dict}
CONFIGURATION |= {"metrics": METRICS, "systemMetrics": METRICS}
JOB = {
    "jobId": TEXT,
    "type": f"unknown|{JOB_TYPE}",
    "status": f"{TRANSFER_STATUS}|scheduled|queued",
    "createdTime?": TIME,
    "startTime?": TIME,
    "endTime?": TIME,
    "maxExecutionTimeInSeconds?": int,
    "updateTwin?": {"tags?": dict, "properties?": {"desired": dict}},
    "cloudToDeviceMethod?": {"methodName": TEXT, "responseTimeoutInSeconds?": int},
    "deviceJobStatistics?": {f"{name}Count": int for name in ("device", "failed", "succeeded", "running", "pending")},
}
DEVICE_JOB = {
    "jobId": TEXT,
    "jobType": JOB_TYPE,
    "status": "pending|scheduled|running|completed|failed|canceled",
    "createdDateTimeUtc": TIME,
    "lastUpdatedDateTimeUtc": TIME,
    "startTimeUtc?": TIME,
    "endTimeUtc?": TIME,
    "outcome?": dict,
    "error?": {"code": TEXT, "description": str},
}
TRANSFER = {"jobId": TEXT, "type": "export|import", "status": TRANSFER_STATUS, "progress": int, "startTimeUtc?": TIME}
FEEDBACK = {"statusCode": "Success|Expired|DeliveryCountExceeded|Rejected|Purged", "enqueuedTimeUtc": TIME}
NOTIFICATION = {"deviceId": TEXT, "blobUri": TEXT, "blobName": TEXT, "blobSizeInBytes": int, "enqueuedTimeUtc": TIME}
# Java's format for this time has no fraction.
NOTIFICATION |= {"lastUpdatedTime": r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(Z|\+00:00)"}

hub = Hub(sys.argv[1])


def check(value, rule, path="response"):
    if isinstance(rule, dict):
        check(value, dict, path)
        for key, inner in rule.items():
            name = key.rstrip("?")
            if name == key or name in value:
                check(value.get(name), inner, f"{path}.{name}")
    elif isinstance(rule, list):
        check(value, list, path)
        for item in value:
            check(item, rule[0], f"{path}[]")
    elif isinstance(rule, str):
        assert isinstance(value, str) and re.fullmatch(rule, value), f"{path} is {value!r}, not {rule}"
    else:
        assert type(value) is rule, f"{path} is {value!r}, not {rule.__name__}"


def expect(model, rule, method, path, body=None):
    value = hub.call(method, path, body)
    check(value, rule, path)
    for item in value if isinstance(value, list) else [value]:
        model.deserialize(item)
    return value


def send(*request):
    """Returns the whole response, whatever its status."""
    return until(request[1], lambda: (one := hub.request(*request)).status_code != 503 and [one])[0]


def expect_page(item_type, rule, *request):
    """C# refuses a page whose type is not the one that the caller asked for."""
    page = send(*request)
    assert page.json(), request
    check(page.json(), [rule])
    check(page.headers["x-ms-item-type"], item_type, "x-ms-item-type")


def expect_rows(item_type, rule, query):
    expect_page(item_type, rule, "POST", "/devices/query", {"query": query})


class Responses(unittest.TestCase):
    def setUp(self):
        self.name = self.id().split(".")[-1]
        self.path = f"/devices/{self.name}"
        expect(models.Device, DEVICE, "PUT", self.path, {"deviceId": self.name, "capabilities": {"iotEdge": True}})

    def test_identities_and_twins(self):
        expect(models.Module, MODULE, "PUT", f"{self.path}/modules/m", {"deviceId": self.name, "moduleId": "m"})
        expect(models.Device, [DEVICE], "GET", "/devices")
        expect(models.Module, [MODULE], "GET", f"{self.path}/modules")
        for path in (f"/twins/{self.name}", f"/twins/{self.name}/modules/m"):
            expect(models.Twin, TWIN, "GET", path)
            expect(models.Twin, TWIN, "PATCH", path, {"tags": {"a": 1}, "properties": {"desired": {"b": {"c": [1]}}}})
        expect_rows("Twin", TWIN, "SELECT * FROM devices")
        expect_rows("Twin", TWIN, "SELECT * FROM devices.modules")

    def test_statistics_and_errors(self):
        counts = {f"{name}DeviceCount": int for name in ("total", "enabled", "disabled")}
        expect(models.RegistryStatistics, counts, "GET", "/statistics/devices")
        expect(models.ServiceStatistics, {"connectedDeviceCount": int}, "GET", "/statistics/service")
        bulk = send("POST", "/devices", [{"id": self.name, "importMode": "create"}]).json()
        check(bulk, {"isSuccessful": bool, "errors": [{"deviceId": TEXT, "errorCode": "DeviceAlreadyExists"}]})
        check(send("GET", "/devices/absent").json(), {"Message": TEXT, "ExceptionMessage": str})

    def test_configurations(self):
        body = {"content": {"deviceContent": {"properties.desired.a": 1}}}
        expect(models.Configuration, CONFIGURATION, "PUT", f"/configurations/{self.name}", body)
        expect(models.Configuration, [CONFIGURATION], "GET", "/configurations")

    def test_jobs_of_each_kind(self):
        bodies = {
            "method": {"type": "scheduleDeviceMethod", "cloudToDeviceMethod": {"methodName": "reboot"}},
            "desired": {"type": "scheduleUpdateTwin", "updateTwin": {"properties": {"desired": {"a": 1}}}},
            "tags": {"type": "scheduleUpdateTwin", "updateTwin": {"tags": {"a": 1}}},
        }
        later = {"queryCondition": "*", "startTime": (datetime.now(UTC) + timedelta(days=1)).isoformat()}
        for name, body in bodies.items():
            expect(models.JobResponse, JOB, "PUT", f"/jobs/v2/{name}", body | later)
            expect(models.JobResponse, JOB, "POST", f"/jobs/v2/{name}/cancel")
        expect_page("JobResponse", JOB, "GET", "/jobs/v2/query")

    def test_records_of_a_job(self):
        path = f"/jobs/v2/{self.name}"
        hub.call("PUT", path, {"type": "scheduleUpdateTwin", "updateTwin": {"tags": {"a": 1}}, "queryCondition": "*"})
        until("the job", lambda: hub.call("GET", path)["status"] == "completed")
        expect_rows("Raw", {"status": TEXT}, "SELECT status FROM devices.jobs")
        expect_rows("DeviceJob", DEVICE_JOB, "SELECT * FROM devices.jobs")

    def test_exports(self):
        folder = f"https://{hub.name}/files/exports"
        body = {"type": "export", "outputBlobContainerUri": folder, "excludeKeysInExport": True}
        path = "/jobs/" + expect(models.JobProperties, TRANSFER, "POST", "/jobs/create", body)["jobId"]
        until("the export", lambda: expect(models.JobProperties, TRANSFER, "GET", path)["status"] == "completed")
        expect(models.JobProperties, [TRANSFER], "GET", "/jobs")
        expect(models.JobResponse, JOB, "GET", path.replace("/jobs", "/jobs/v2"))
        for line in send("GET", "/admin/files/exports/devices.txt").text.splitlines():
            check(json.loads(line), {"id": TEXT, "status": STATUS, "authentication": {"type": AUTHENTICATION}})

    def test_purges_and_feedback(self):
        purged = {"deviceId": TEXT, "totalMessagesPurged": int}
        # A full batch of feedback is released at once.
        for _ in range(2):
            for number in map(str, range(32)):
                hub.call("POST", f"{self.path}/messages/devicebound", "a", iothub_ack="full", iothub_messageid=number)
            expect(models.PurgeMessageQueueResult, purged, "DELETE", f"{self.path}/commands")
        check(until("feedback", lambda: hub.call("GET", "/messages/serviceBound/feedback")), [FEEDBACK])

    def test_file_notifications(self):
        upload = hub.call("POST", f"{self.path}/files", {"blobName": "log"})
        url = f"https://{hub.via}" + "/{containerName}/{blobName}{sasToken}".format(**upload)
        until("the upload", lambda: requests.put(url, b"1", headers={"x-ms-blob-type": "BlockBlob"}, timeout=TIMEOUT))
        result = {"correlationId": upload["correlationId"], "isSuccess": True}
        hub.call("POST", f"{self.path}/files/notifications", result)
        path = "/messages/serviceBound/fileNotifications"
        check(until("a notification", lambda: hub.call("GET", path)), NOTIFICATION)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
