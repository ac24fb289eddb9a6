#!/usr/bin/env python3
"""Checks a binary end to end: Azure's SDK sends telemetry, a node is killed, and every acknowledged message is read."""

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import Any

from azure.eventhub import EventData, EventHubConsumerClient, PartitionContext
from azure.iot.device import IoTHubDeviceClient

# Enough devices to use partitions that the killed node leads.
DEVICES = 12
MESSAGES_EACH = 20
TIMEOUT_SECONDS = 300


def wait_until_ready(hub: subprocess.Popen[bytes], data: Path) -> Any:
    """Returns dev.json, which `roost dev` writes once the cluster serves."""
    while not (data / "dev.json").exists():
        if hub.poll() is not None:
            sys.exit("error: the cluster did not start")
        time.sleep(0.1)
    return json.loads((data / "dev.json").read_text())


def connect(binary: Path, name: str, ca: str) -> IoTHubDeviceClient:
    subprocess.check_output([binary, "device", "create", name], stderr=subprocess.STDOUT)
    secret = subprocess.check_output([binary, "device", "connection-string", name], text=True).strip()
    client: IoTHubDeviceClient = IoTHubDeviceClient.create_from_connection_string(secret, server_verification_cert=ca)
    return client


def send_and_kill(binary: Path, cluster: Any) -> set[str]:
    """Returns the bodies of the acknowledged messages."""
    clients = [connect(binary, f"smoke-{number}", Path(cluster["ca"]).read_text()) for number in range(DEVICES)]
    acknowledged = set()
    for sequence in range(MESSAGES_EACH):
        if sequence == MESSAGES_EACH // 2:
            os.kill(cluster["nodes"][1]["pid"], signal.SIGKILL)
        for number, client in enumerate(clients):
            client.send_message(f"{number}/{sequence}")
            acknowledged.add(f"{number}/{sequence}")
    for client in clients:
        client.shutdown()
    return acknowledged


def find_missing(cluster: Any, expected: set[str]) -> set[str]:
    missing = set(expected)
    complete = threading.Event()

    def on_event(_: PartitionContext, event: EventData | None) -> None:
        if event is not None:
            missing.discard(event.body_as_str())
        if not missing:
            complete.set()

    reader = EventHubConsumerClient.from_connection_string(
        cluster["event_hub"], consumer_group="$Default", connection_verify=cluster["ca"]
    )
    with reader:
        threading.Thread(target=lambda: reader.receive(on_event, starting_position="-1"), daemon=True).start()
        complete.wait(TIMEOUT_SECONDS / 3)
    return missing


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    binary = parser.parse_args().binary.resolve()
    signal.signal(signal.SIGALRM, lambda *_: sys.exit(f"error: no result after {TIMEOUT_SECONDS} s"))
    signal.alarm(TIMEOUT_SECONDS)
    # The caller's variables could point the commands at a real hub.
    for name in [name for name in os.environ if name.startswith("ROOST_")]:
        del os.environ[name]
    command = [str(binary), "dev", "--first-address", "127.0.250.1", "--until-stdin-closes"]
    with tempfile.TemporaryDirectory() as folder:
        data = Path(folder, "data")
        os.environ["ROOST_DATA"] = str(data)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as hub:
            cluster = wait_until_ready(hub, data)
            acknowledged = send_and_kill(binary, cluster)
            missing = find_missing(cluster, acknowledged)
    if missing:
        sys.exit(f"error: {len(missing)} acknowledged messages were not read back: {sorted(missing)}")
    print(f"a node was killed, and all {len(acknowledged)} acknowledged messages were read back")


main()
