"""Twins, methods, messages and telemetry with Adafruit's `azureiot`, which subscribes to only some twin responses."""

import os
import socket
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor

from adafruit_azureiot import IoTHubDevice, IoTResponse, hmac

# CPython mangles this name inside a class, and CircuitPython does not.
hmac._HMAC__translate = hmac.__translate


def roost(*arguments: str) -> str:
    return subprocess.check_output([os.environ["HUB_BINARY"], *arguments], text=True, timeout=60).strip()


roost("device", "create", "feather")
roost("twin", "update", "feather", "--desired", '{"color": "red"}')
received: set[str] = set()
device = IoTHubDevice(socket, ssl.create_default_context(), roost("device", "connection-string", "feather"))
device.on_device_twin_desired_updated = lambda _name, value, _version: received.add(value)
device.on_cloud_to_device_message_received = lambda body, _properties: received.add(body)
device.on_direct_method_invoked = lambda name, _payload: IoTResponse(200, f"ran {name}")
device.connect()
while "red" not in received:
    device.loop()

device.update_twin({"battery": "charged"})
device.send_device_to_cloud_message("21 degrees")
roost("twin", "update", "feather", "--desired", '{"color": "green"}')
roost("c2d", "send", "feather", "hello")
with ThreadPoolExecutor() as pool:
    response = pool.submit(roost, "method", "invoke", "feather", "blink")
    while not (response.done() and received >= {"green", "hello"}):
        device.loop()
assert "ran blink" in response.result()
assert "charged" in roost("twin", "show", "feather")
assert "21 degrees" in roost("monitor-events", "--from", "earliest", "--source", "Telemetry", "--count", "1")
device.disconnect()
