"""Every feature of the Python SDKs, through the calls that all releases since 2.1 have. Runs on Python 3.7."""

import base64
import json
import os
import socket
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from azure.iot.device import IoTHubDeviceClient, Message, MethodResponse, ProvisioningDeviceClient
from azure.iot.hub import IoTHubRegistryManager
from azure.iot.hub.protocol import models
from azure.storage.blob import BlobClient
from provisioningserviceclient import ProvisioningServiceClient
from provisioningserviceclient.models import AttestationMechanism, EnrollmentGroup

OWNER = os.environ["HUB_OWNER"]
# Some releases cannot upload to an IP address, so devices use the name of a development hub.
HOST = "roost.local"
KEY = base64.b64encode(b"a key of the Python SDK's tests.").decode()
TIMEOUT = 60
registry = IoTHubRegistryManager(OWNER)
# Stands in for a DNS entry.
resolve = socket.getaddrinfo
socket.getaddrinfo = lambda host, *rest: resolve(os.environ["HUB_ADDRESS"] if host == HOST else host, *rest)


def roost(*arguments):
    return subprocess.check_output([os.environ["HUB_BINARY"], *arguments], text=True, timeout=TIMEOUT)


class Mqtt(unittest.TestCase):
    websockets = False

    def setUp(self):
        self.name = self.id().split(".", 1)[1].lower()

    def connect(self, host=HOST):
        text = f"HostName={host};DeviceId={self.name};SharedAccessKey={KEY}"
        device = IoTHubDeviceClient.create_from_connection_string(text, websockets=self.websockets)
        device.connect()
        self.addCleanup(device.disconnect)
        return device

    def new_device(self):
        registry.create_device_with_sas(self.name, KEY, KEY, "enabled")
        return self.connect()

    def test_telemetry_is_stored_with_its_properties(self):
        message = Message("21 degrees")
        message.custom_properties["room"] = "hall/4"
        self.new_device().send_message(message)
        line = roost("monitor-events", "--device", self.name, "--from", "earliest", "--count", "1", "--json")
        event = json.loads(line)
        self.assertEqual((event["bodyText"], event["properties"]), ("21 degrees", {"room": "hall/4"}))

    def test_twins_change_in_both_directions(self):
        device = self.new_device()
        # The first call subscribes.
        device.receive_twin_desired_properties_patch(block=False)
        twin = registry.get_twin(self.name)
        twin.properties.desired["interval"] = 30
        registry.update_twin(self.name, twin, twin.etag)
        self.assertEqual(device.receive_twin_desired_properties_patch(timeout=TIMEOUT)["interval"], 30)
        self.assertEqual(device.get_twin()["desired"]["interval"], 30)
        device.patch_twin_reported_properties({"firmware": "1.2"})
        query = models.QuerySpecification(query=f"SELECT * FROM devices WHERE deviceId = '{self.name}'")
        self.assertEqual(registry.query_iot_hub(query).items[0].properties.reported["firmware"], "1.2")

    def test_a_method_is_answered(self):
        device = self.new_device()
        device.receive_method_request(block=False)
        call = models.CloudToDeviceMethod(method_name="echo", payload={"delay": 5})
        with ThreadPoolExecutor() as pool:
            result = pool.submit(registry.invoke_device_method, self.name, call)
            request = device.receive_method_request(timeout=TIMEOUT)
            device.send_method_response(MethodResponse.create_from_method_request(request, 201, request.payload))
        self.assertEqual((result.result().status, result.result().payload), (201, {"delay": 5}))

    def test_a_message_reaches_the_device(self):
        device = self.new_device()
        device.receive_message(block=False)
        registry.send_c2d_message(self.name, "open")
        self.assertEqual(device.receive_message(timeout=TIMEOUT).data, b"open")

    def test_a_file_is_uploaded(self):
        device = self.new_device()
        info = device.get_storage_info_for_blob("logs/boot 1.txt")
        url = "https://{hostName}/{containerName}/{blobName}{sasToken}".format(**info)
        BlobClient.from_blob_url(url).upload_blob(b"booted")
        device.notify_blob_upload_status(info["correlationId"], True, 200, "OK")
        self.assertEqual(roost("files", "get", f"{self.name}/logs/boot 1.txt", "-"), "booted")

    def test_a_device_is_provisioned(self):
        roost("enrollment", "create", self.name, "--primary-key", KEY)
        scope = json.loads(roost("provisioning", "show", "--json"))["idScope"]
        client = ProvisioningDeviceClient.create_from_symmetric_key(
            HOST, self.name, scope, KEY, websockets=self.websockets
        )
        result = client.register()
        self.assertEqual(result.status, "assigned")
        self.connect(result.registration_state.assigned_hub).send_message("hello")


class MqttOverWebSocket(Mqtt):
    websockets = True


class Enrollments(unittest.TestCase):
    def test_an_enrollment_with_a_certificate_is_read_and_disabled(self):
        service = ProvisioningServiceClient.create_from_connection_string(OWNER)
        certificate = Path(os.environ["HUB_CA"]).read_text()
        attestation = AttestationMechanism.create_with_x509_signing_certs(certificate)
        service.create_or_update(EnrollmentGroup.create("factory", attestation))
        group = service.get_enrollment_group("factory")
        group.provisioning_status = "disabled"
        self.assertEqual(service.create_or_update(group).provisioning_status, "disabled")


if __name__ == "__main__":
    unittest.main(warnings="ignore")
