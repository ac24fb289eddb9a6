#!/usr/bin/env python3
"""Measures a customer's list of devices, table of values and alarms, in a hub with many customers."""

import json
from contextlib import closing
from statistics import median

from alarms import Client, milliseconds, until
from dev_hub import KEYS, DevHub, new_hub, parse_arguments, print_head, print_row, token

CUSTOMERS_TIMED = 10
PAGE = 100
REQUESTS: dict[str, tuple[str, str, object]] = {
    "list": ("POST", "/devices/query", {"query": "SELECT * FROM devices ORDER BY deviceId"}),
    "table": ("GET", f"/fleet/values?field=t&sort=values.t&alarms=true&max={PAGE}", None),
    "alarms": ("GET", f"/alarms?order=urgency&latest=true&max={PAGE}", None),
}


def create_fleet(hub: DevHub, devices: int, customers: int) -> None:
    """Every device of the timed customers has a value, and every tenth of them an alarm."""
    file = hub.system.folder / "devices.txt"
    with file.open("w") as lines:
        for n in range(devices):
            print(json.dumps({"id": f"d{n}", "tags": {"customer": f"c{n % customers}"}}), file=lines)
    hub.roost("import", str(file))
    with closing(Client(hub)) as owner:
        owner.call("PUT", "/alarms/rules/hot", {"raiseWhen": "$body.t = 0"})
        for customer in range(customers):
            owner.call(
                "PUT", f"/admin/policies/c{customer}", {"roles": ["reader"], "customers": [f"c{customer}"]} | KEYS
            )
        for customer in range(CUSTOMERS_TIMED):
            for index, n in enumerate(range(customer, devices, customers)):
                owner.send(f"d{n}", {"t": index % 10})
        expected = CUSTOMERS_TIMED * (devices // customers) // 10
        until("the alarms", lambda: owner.call("GET", "/alarms/rules/hot")["openAlarms"] == expected, 0.1)


def time_of(hub: DevHub, customer: int, name: str) -> float:
    with closing(Client(hub)) as client:
        authorization = f"{token(hub.host, KEYS['primaryKey'])}&skn=c{customer}"
        client.headers = {"Authorization": authorization, "x-ms-max-item-count": str(PAGE)}
        return milliseconds(lambda: client.call(*REQUESTS[name]))


def main() -> None:
    binaries, parts, quick = parse_arguments(__doc__, [*REQUESTS])
    devices, customers = (10_000, 10) if quick else (1_000_000, 1_000)
    with new_hub(binaries) as hub:
        create_fleet(hub, devices, customers)
        print_head(
            f"one of {customers:,} customers, among {devices:,} devices", "first, ms", "median, ms", "slowest, ms"
        )
        for name in parts:
            first, *others = (time_of(hub, customer, name) for customer in range(CUSTOMERS_TIMED))
            print_row(name, f"{first:.0f}", f"{median(others):.0f}", f"{max(others):.0f}")


if __name__ == "__main__":
    main()
