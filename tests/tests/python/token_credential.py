"""Uses the service and Event Hubs SDKs with a TokenCredential: once for each access token on standard input."""

import argparse
import queue
import sys
import threading
import time

from azure.core.credentials import AccessToken
from azure.eventhub import EventHubConsumerClient
from azure.iot.hub import IoTHubRegistryManager

TIMEOUT_SECONDS = 50


class Credential:
    def __init__(self, token):
        self.token = token

    def get_token(self, *_scopes, **_options):
        return AccessToken(self.token, int(time.time()) + 3600)


def read_event(arguments, credential):
    client = EventHubConsumerClient(
        arguments.host, arguments.stream, "$Default", credential, connection_verify=arguments.ca
    )
    assert client.get_partition_ids()
    events = queue.Queue()
    threading.Thread(
        target=lambda: client.receive(lambda _, event: events.put(event), starting_position="-1"),
        daemon=True,
    ).start()
    event = events.get(timeout=TIMEOUT_SECONDS)
    client.close()
    return event


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("host", "stream", "device", "ca"):
        parser.add_argument(f"--{name}", required=True)
    arguments = parser.parse_args()
    for line in sys.stdin:
        credential = Credential(line.strip())
        registry = IoTHubRegistryManager.from_token_credential(arguments.host, credential)
        assert registry.get_twin(arguments.device).device_id == arguments.device
        registry.send_c2d_message(arguments.device, "from Python")
        event = read_event(arguments, credential)
        assert event.system_properties[b"iothub-connection-device-id"].decode() == arguments.device
        print("done", flush=True)


if __name__ == "__main__":
    main()
