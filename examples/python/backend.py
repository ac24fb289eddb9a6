"""A back end: sets a desired property, queues a message and calls a method of the device that it is given."""

import os
import sys

from azure.iot.hub import IoTHubRegistryManager
from azure.iot.hub.models import CloudToDeviceMethod, Twin, TwinProperties


def configure(hub: IoTHubRegistryManager, device_id: str) -> None:
    patch = Twin(properties=TwinProperties(desired={"interval": 2}))
    twin = hub.update_twin(device_id, patch)
    print("desired interval", twin.properties.desired["interval"])


def send_command(hub: IoTHubRegistryManager, device_id: str) -> None:
    hub.send_c2d_message(device_id, "heat")  # returns when the message is durable
    print("queued heat")


def reboot(hub: IoTHubRegistryManager, device_id: str) -> None:
    call = CloudToDeviceMethod(method_name="reboot", payload={}, connect_timeout_in_seconds=30)
    response = hub.invoke_device_method(device_id, call)
    print("reboot returned", response.status, response.payload)


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(f"usage: {sys.argv[0]} DEVICE")
    hub = IoTHubRegistryManager.from_connection_string(os.environ["SERVICE_CONNECTION_STRING"])
    for step in (configure, send_command, reboot):
        step(hub, sys.argv[1])


main()
