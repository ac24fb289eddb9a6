"""The device SDK over MQTT at a hub that allows each device 2 messages and 1 twin operation a second."""

import argparse
import time
from pathlib import Path

from azure.iot.device import IoTHubDeviceClient
from azure.iot.device.exceptions import ClientError

MESSAGES = 8


def telemetry_is_delayed(client):
    began = time.monotonic()
    for number in range(MESSAGES):
        client.send_message(str(number))
    # Two pass at once, and the others half a second apart.
    assert time.monotonic() - began > 2.9


def twin_reads_fail_with_429_and_work_again(client):
    throttled = False
    for _ in range(200):
        try:
            client.get_twin()
        except ClientError as error:
            assert "429" in str(error.__cause__), error
            throttled = True
            time.sleep(0.2)
        else:
            if throttled:
                return
    raise AssertionError(f"throttled: {throttled}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--device", required=True, help="connection string")
    parser.add_argument("--ca", required=True, help="PEM file")
    arguments = parser.parse_args()
    client = IoTHubDeviceClient.create_from_connection_string(
        arguments.device,
        server_verification_cert=Path(arguments.ca).read_text(encoding="ascii"),
        connection_retry=False,
    )
    client.connect()
    try:
        telemetry_is_delayed(client)
        twin_reads_fail_with_429_and_work_again(client)
        assert client.connected
    finally:
        client.shutdown()


if __name__ == "__main__":
    main()
