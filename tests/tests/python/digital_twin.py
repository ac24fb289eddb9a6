#!/usr/bin/env python3
"""The digital twin client, and a Plug and Play device over MQTT."""

import argparse
import queue

from azure.iot.device import IoTHubDeviceClient, MethodResponse
from azure.iot.hub import DigitalTwinClient
from msrest.exceptions import HttpOperationError

MODEL = "dtmi:example:Oven;1"


def refusal(call):
    try:
        call()
    except HttpOperationError as error:
        return error.response.status_code, error.response.json()["errorCode"]
    raise AssertionError("the call was not refused")


def properties(service, device, name):
    changes = queue.Queue()
    device.on_twin_desired_properties_patch_received = changes.put
    device.patch_twin_reported_properties({"serial": "A7", "grill": {"__t": "c", "temperature": 20.5}})
    twin = service.get_digital_twin(name)
    assert (twin["$dtId"], twin["$metadata"]["$model"], twin["serial"]) == (name, MODEL, "A7"), twin
    assert twin["grill"]["temperature"] == 20.5 and twin["grill"]["$metadata"]["temperature"]["lastUpdateTime"], twin

    def desired_after(*patch):
        service.update_digital_twin(name, list(patch))
        return device.get_twin()["desired"]

    fan = {"op": "add", "path": "/fan", "value": {"speed": 2, "mode": "eco", "$metadata": {}}}
    desired = desired_after({"op": "add", "path": "/clock", "value": {"zone": "UTC", "hours": 24}}, fan)
    expected = {"clock": {"zone": "UTC", "hours": 24}, "fan": {"__t": "c", "speed": 2, "mode": "eco"}, "$version": 2}
    assert desired == expected == changes.get(timeout=60), desired

    # A value replaces the old one; it is not merged into it.
    desired = desired_after(
        {"op": "replace", "path": "/clock", "value": {"zone": "CET"}}, {"op": "remove", "path": "/fan/mode"}
    )
    assert desired == {"clock": {"zone": "CET"}, "fan": {"__t": "c", "speed": 2}, "$version": 3}, desired
    assert service.get_digital_twin(name)["fan"]["$metadata"]["speed"]["desiredValue"] == 2

    for wrong in [
        {"op": "move", "from": "/clock", "path": "/watch"},
        {"op": "add", "path": "/1st", "value": 1},
        {"op": "add", "path": "/fan/speed/max", "value": 1},
        {"op": "add", "path": "/clock"},
    ]:
        assert refusal(lambda wrong=wrong: desired_after({"op": "remove", "path": "/fan"}, wrong)) == (400, 400004)
    assert device.get_twin()["desired"] == desired
    assert refusal(lambda: service.get_digital_twin(f"{name}-nobody")) == (404, 404001)


def commands(service, device, name):
    assert refusal(lambda: service.invoke_command(name, "reboot", 3)) == (404, 404103)

    def respond(request):
        payload = None if request.name == "mute" else [request.name, request.payload]
        device.send_method_response(MethodResponse.create_from_method_request(request, 200, payload))

    device.on_method_request_received = respond
    assert service.invoke_command(name, "reboot", 3, 30, 30) == ["reboot", 3]
    assert service.invoke_component_command(name, "grill", "clean", "now", 30, 30) == ["grill*clean", "now"]
    assert service.invoke_command(name, "mute", {}, 30, 30) is None
    assert refusal(lambda: service.invoke_command(name, "reboot", 3, 0, 1)) == (400, 400004)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--device", required=True, help="the device's connection string")
    parser.add_argument("--owner", required=True, help="the owner's connection string")
    arguments = parser.parse_args()
    name = dict(part.split("=", 1) for part in arguments.device.split(";"))["DeviceId"]
    service = DigitalTwinClient.from_connection_string(arguments.owner)
    device = IoTHubDeviceClient.create_from_connection_string(arguments.device, product_info=MODEL)
    try:
        device.connect()
        properties(service, device, name)
        commands(service, device, name)
    finally:
        device.shutdown()


if __name__ == "__main__":
    main()
