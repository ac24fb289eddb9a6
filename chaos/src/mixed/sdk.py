"""Devices of the unmodified SDK: they send telemetry, take messages and answer methods.

Started with the authority's file, the seconds between two messages, and a connection string for each device. Says what
it does, a line of JSON each. Sends until it reads a line, and serves until its input ends.
"""

import contextlib
import json
import ssl
import sys
import threading
import time
import traceback

from azure.iot.device import IoTHubDeviceClient, MethodResponse
from paho.mqtt.client import Client

speaking = threading.Lock()
resting = threading.Event()


def say(**what) -> None:
    with speaking:
        print(json.dumps(what), flush=True)


def revive(death: threading.ExceptHookArgs) -> None:
    """Runs paho's loop on after a write to a lost TLS connection, which paho 1.6.1 does not catch.

    Without its loop the SDK never learns that the connection is lost (azure-iot-sdk-python, issue 989).
    """
    threading.__excepthook__(death)
    owners = (frame.f_locals.get("self") for frame, _ in traceback.walk_tb(death.exc_traceback))
    paho = next((owner for owner in owners if isinstance(owner, Client)), None)
    while paho and isinstance(death.exc_value, ssl.SSLEOFError):
        with contextlib.suppress(ssl.SSLEOFError):
            paho.loop_forever()
            return


class Device:
    """One device, and the thread that sends for it."""

    def __init__(self, text: str, trust: str) -> None:
        self.name = dict(part.split("=", 1) for part in text.split(";"))["DeviceId"]
        self.client = IoTHubDeviceClient.create_from_connection_string(
            text, server_verification_cert=trust, connection_retry_interval=1, keep_alive=15
        )
        self.client.on_message_received = self.take
        self.client.on_method_request_received = self.run

    def take(self, message) -> None:
        say(device=self.name, message=message.data.decode())

    def run(self, request) -> None:
        say(device=self.name, method=request.payload)
        answer = MethodResponse.create_from_method_request(request, 200, request.payload)
        try:
            self.client.send_method_response(answer)
        except Exception as error:  # pylint: disable=broad-except
            print(f"{self.name}: no answer to {request.payload}: {error!r}", file=sys.stderr)

    def send(self, pause: float) -> None:
        number = 0
        while not resting.is_set():
            say(device=self.name, sends=number)
            why = ""
            try:
                # Returns when the hub has acknowledged it.
                self.client.send_message(f"{number} 0")
            except Exception as error:  # pylint: disable=broad-except
                why = repr(error)
            say(device=self.name, sent=number, why=why)
            number += 1
            time.sleep(pause)


def main() -> None:
    threading.excepthook = revive
    with open(sys.argv[1], encoding="ascii") as file:
        trust = file.read()
    devices = [Device(text, trust) for text in sys.argv[3:]]
    for device in devices:
        device.client.connect()
    senders = [threading.Thread(target=one.send, args=[float(sys.argv[2])]) for one in devices]
    for sender in senders:
        sender.start()
    sys.stdin.readline()
    resting.set()
    for sender in senders:
        sender.join()
    sys.stdin.read()
    for device in devices:
        device.client.shutdown()


main()
