"""A thermostat: sends telemetry, follows its twin, and handles messages and methods until Ctrl-C."""

import json
import os
import queue
from typing import Any

from azure.iot.device import IoTHubDeviceClient, Message, MethodRequest, MethodResponse

client = IoTHubDeviceClient.create_from_connection_string(os.environ["DEVICE_CONNECTION_STRING"])
# The SDK calls handlers on threads of its own; the main loop applies their changes.
changes: queue.Queue[dict[str, Any]] = queue.Queue()


def send_temperature(temperature: float) -> None:
    message = Message(json.dumps({"temperature": temperature}))
    message.content_type = "application/json"
    message.content_encoding = "utf-8"
    message.custom_properties["room"] = "kitchen"
    client.send_message(message)  # returns when the message is durable
    print("sent", temperature)


def apply_desired(desired: dict[str, Any]) -> float:
    interval: float = desired.get("interval") or 5
    client.patch_twin_reported_properties({"interval": interval})
    print("interval", interval)
    return interval


def on_message(message: Message) -> None:
    print("message", message.data.decode())


def on_method(request: MethodRequest) -> None:
    print("method", request.name)
    if request.name == "reboot":
        response = MethodResponse.create_from_method_request(request, 200, {"rebooting": True})
    else:
        response = MethodResponse.create_from_method_request(request, 404, {"error": "unknown method"})
    client.send_method_response(response)


def main() -> None:
    # Queued messages arrive at once, and the SDK can drop them if it has no handler yet.
    client.on_message_received = on_message
    client.connect()
    client.on_method_request_received = on_method
    # Subscribe before reading the twin, so that no change falls between the two.
    client.on_twin_desired_properties_patch_received = changes.put
    interval = apply_desired(client.get_twin()["desired"])
    while True:
        send_temperature(21.5)
        try:
            patch = changes.get(timeout=interval)
        except queue.Empty:
            continue
        if "interval" in patch:
            interval = apply_desired(patch)


try:
    main()
except KeyboardInterrupt:
    pass
finally:
    client.shutdown()
