"""A device of Azure's Python SDK that sends numbered messages, and prints each number once the hub has acknowledged it.

Usage: device.py CONNECTION_STRING CA_FILE
"""

import itertools
import sys
import time
from pathlib import Path

from azure.iot.device import IoTHubDeviceClient
from azure.iot.device.exceptions import ClientError, OperationCancelled, OperationTimeout

INTERVAL_SECONDS = 0.1


def send(client: IoTHubDeviceClient, number: int) -> None:
    while True:
        try:
            client.send_message(f"number {number}")
            return
        except (ClientError, OperationCancelled, OperationTimeout) as error:
            print(f"sending {number} again: {error!r}", file=sys.stderr)
            time.sleep(INTERVAL_SECONDS)


def main() -> None:
    client = IoTHubDeviceClient.create_from_connection_string(
        sys.argv[1], server_verification_cert=Path(sys.argv[2]).read_text(), connection_retry_interval=1
    )
    for number in itertools.count():
        send(client, number)
        print(number, flush=True)
        time.sleep(INTERVAL_SECONDS)


if __name__ == "__main__":
    main()
