"""Ten pumps that install the firmware which their twins ask for. Runs until Ctrl-C.

The argument, `pump` by default, is their model, and the beginning of their ids.
"""

import contextlib
import hashlib
import os
import sys
import threading
from typing import Any
from urllib.request import urlopen

from azure.iot.device import IoTHubDeviceClient
from azure.iot.hub import IoTHubRegistryManager
from msrest.exceptions import HttpOperationError

OWNER = os.environ["OWNER_CONNECTION_STRING"]
HOST = dict(field.split("=", 1) for field in OWNER.split(";"))["HostName"]


def download(link: dict[str, Any]) -> bytes:
    with urlopen(link["url"], timeout=60) as response:  # the link needs no credential
        image: bytes = response.read()
    if hashlib.sha256(image).hexdigest() != link["sha256"]:
        raise ValueError("the image has the wrong digest")
    return image


def self_test(image: bytes) -> None:
    """A real device boots the image here, and goes back to the old one if that fails."""
    if b"bug" in image:
        raise ValueError("the self-test failed")


class Pump:
    def __init__(self, model: str, device_id: str, key: str) -> None:
        self.id = device_id
        self.installing = threading.Lock()
        self.client = IoTHubDeviceClient.create_from_symmetric_key(key, HOST, device_id)
        # The twin stands in for the flash memory of a real device.
        reported: dict[str, Any] = self.client.get_twin()["reported"]
        self.version: str = reported.get("fw", {}).get("version", "1.0")
        self.client.patch_twin_reported_properties({"model": model, "fw": {"version": self.version}})
        self.client.on_twin_desired_properties_patch_received = self.update
        self.update(self.client.get_twin()["desired"])

    def update(self, desired: dict[str, Any]) -> None:
        wanted = desired.get("fw")
        with self.installing:
            if not wanted or wanted["version"] == self.version:
                return
            self.report("installing")
            try:
                self_test(download(wanted["image"]))
            except (OSError, ValueError) as error:
                self.report("failed", str(error))
                print(f"{self.id} stays at {self.version}: {error}")
            else:
                self.version = wanted["version"]
                self.report("installed")
                print(f"{self.id} runs {self.version}")

    def report(self, state: str, error: str | None = None) -> None:
        self.client.patch_twin_reported_properties({"fw": {"version": self.version, "state": state, "error": error}})


def register(registry: IoTHubRegistryManager, device_id: str) -> str:
    """Creates the device unless it exists, and returns its key."""
    try:
        device = registry.create_device_with_sas(device_id, None, None, "enabled")
    except HttpOperationError as error:
        if error.response.status_code != 409:
            raise
        device = registry.get_device(device_id)
    return str(device.authentication.symmetric_key.primary_key)


def main() -> None:
    model = sys.argv[1] if len(sys.argv) > 1 else "pump"
    registry = IoTHubRegistryManager.from_connection_string(OWNER)
    with contextlib.ExitStack() as fleet, contextlib.suppress(KeyboardInterrupt):
        for number in range(10):
            device_id = f"{model}-{number}"
            fleet.callback(Pump(model, device_id, register(registry, device_id)).client.shutdown)
        print("10 devices are connected")
        threading.Event().wait()


main()
