"""Devices of the Python SDK."""

from types import SimpleNamespace

from azure.iot.device import IoTHubDeviceClient, MethodRequest, MethodResponse
from protocol import emit, serve

# The SDK renews a token this many seconds before it expires, so a shorter one is renewed without a pause.
RENEWAL_MARGIN = 120

devices: dict[str, IoTHubDeviceClient] = {}


def connect(device: str, request: SimpleNamespace) -> None:
    options = {"websockets": request.transport == "MQTT_WS"}
    if request.token_seconds:
        options["sastoken_ttl"] = RENEWAL_MARGIN + request.token_seconds
    client = devices[device] = IoTHubDeviceClient.create_from_connection_string(request.devices[device], **options)

    def on_method(method: MethodRequest) -> None:
        emit("method", device, method.payload)
        client.send_method_response(MethodResponse.create_from_method_request(method, 200, {}))

    client.on_connection_state_change = lambda: emit("status", device, f"connected: {client.connected}")
    client.on_background_exception = lambda error: emit("status", device, repr(error))
    # Setting a handler connects. This one comes first, because queued messages arrive at once.
    client.on_message_received = lambda message: emit("message", device, message.data.decode())
    client.on_method_request_received = on_method
    client.on_twin_desired_properties_patch_received = lambda patch: emit("patch", device, patch.get("story"))


def open_devices(request: SimpleNamespace) -> None:
    for device in request.devices:
        connect(device, request)


serve(open=open_devices, send=lambda request: devices[request.device].send_message(request.text))
