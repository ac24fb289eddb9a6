#!/usr/bin/env python3
"""Measures how late alarms are raised and cleared: for single devices, and for a fleet that falls silent at once."""

import json
import time
from datetime import datetime
from http import HTTPStatus

from dev_hub import KEY, KEYS, DevHub, new_hub, parse_arguments, print_head, print_row, token

SILENT_FOR = 10
TIMEOUT = 600
RULE = "/alarms/rules/bench"


def create_devices(hub: DevHub, count: int) -> None:
    authentication = {"type": "sas", "symmetricKey": KEYS}
    file = hub.system.folder / "devices.txt"
    file.write_text("".join(json.dumps({"id": f"d{n}", "authentication": authentication}) + "\n" for n in range(count)))
    hub.roost("import", str(file))


def send(hub: DevHub, device: str) -> None:
    connection = hub.connect()
    headers = {"Authorization": token(f"{hub.host}/devices/{device}", KEY)}
    connection.request("POST", f"/devices/{device}/messages/events?api-version=2021-04-12", "{}", headers)
    status = connection.getresponse().status
    connection.close()
    if status != HTTPStatus.NO_CONTENT:
        raise SystemExit(f"a message is refused: {status}")


def wait_for_alarms(hub: DevHub, count: int) -> None:
    deadline = time.monotonic() + TIMEOUT
    while (found := hub.call("GET", RULE)["openAlarms"]) != count:
        if time.monotonic() > deadline:
            raise SystemExit(f"{found} alarms are open instead of {count}")
        time.sleep(0.1)


def devices(hub: DevHub, quick: bool) -> None:
    count = 20 if quick else 100
    create_devices(hub, count)
    for number in range(count):
        send(hub, f"d{number}")
    hub.call("PUT", RULE, {"silentFor": f"{SILENT_FOR}s"})
    wait_for_alarms(hub, count)
    silence = max(
        datetime.fromisoformat(alarm["since"]) - datetime.fromisoformat(alarm["lastMessageTime"])
        for alarm in hub.call("GET", "/alarms")["alarms"]
    )
    print_row(f"the latest of {count} alarms, after its deadline", f"{silence.total_seconds() - SILENT_FOR:.2f}")
    begin = time.monotonic()
    send(hub, "d0")
    wait_for_alarms(hub, count - 1)
    print_row("an alarm cleared, after a message", f"{time.monotonic() - begin:.2f}")


def fleet(hub: DevHub, quick: bool) -> None:
    count = 10_000 if quick else 100_000
    create_devices(hub, count)
    deadline = time.monotonic() + SILENT_FOR
    hub.call("PUT", RULE, {"silentFor": f"{SILENT_FOR}s"})
    wait_for_alarms(hub, count)
    print_row(f"all of {count:,} alarms, after their deadline", f"{time.monotonic() - deadline:.2f}")


def main() -> None:
    parts = {"devices": devices, "fleet": fleet}
    binaries, chosen, quick = parse_arguments(__doc__, list(parts))
    print_head("delay", "seconds")
    for part in chosen:
        with new_hub(binaries) as hub:
            parts[part](hub, quick)


if __name__ == "__main__":
    main()
