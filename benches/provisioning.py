#!/usr/bin/env python3
"""Measures registrations among few and many enrollments, and the scope of an IoT Edge gateway among many devices."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from urllib.parse import quote

from dev_hub import KEY, KEYS, DevHub, load, new_hub, parse_arguments, print_head, print_row, request, token

BULK_SIZE = 1_000
CHILDREN = 1_000
EDGE_HUB = "/devices/gateway/modules/$edgeHub"
AUTHENTICATION = {"type": "sas", "symmetricKey": KEYS}


def enroll(hub: DevHub, numbers: range) -> None:
    def bulk(start: int) -> None:
        attestation = {"type": "symmetricKey", "symmetricKey": KEYS}
        batch = numbers[start : start + BULK_SIZE]
        enrollments = [{"registrationId": f"d{number}", "attestation": attestation} for number in batch]
        result = hub.call("POST", "/enrollments", {"mode": "create", "enrollments": enrollments})
        if not result["isSuccessful"]:
            raise SystemExit(f"an enrollment is refused: {result['errors'][0]}")

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(bulk, range(0, len(numbers), BULK_SIZE)))


def registrations(hub: DevHub, quick: bool) -> None:
    devices, many = (1_000, 100_000) if quick else (5_000, 1_000_000)

    def register(name: str, first: int) -> None:
        words = ["--key", KEY, "--first", str(first), "--devices", str(devices)]
        report = load(hub.binaries, "register", *hub.target, *words)
        latencies = (f"{report[quantile] / 1000:.0f}" for quantile in ("p50_us", "p99_us"))
        print_row(name, f"{report['per_second']:,.0f}", *latencies, f"{report['log_entries']:,}")

    print_head(f"{devices:,} devices register", "a second", "p50 ms", "p99 ms", "log entries")
    enroll(hub, range(devices))
    register(f"among {devices:,} enrollments", 0)
    register("again, as at every boot", 0)
    begin = time.monotonic()
    enroll(hub, range(devices, many))
    seconds = time.monotonic() - begin
    register(f"among {many:,} enrollments", many // 2)
    print(f"\n{many - devices:,} enrollments are created in {seconds:.1f} s.")


def scope(hub: DevHub, quick: bool) -> None:
    devices = 100_000 if quick else 1_000_000
    hub.roost("hub", "set", f"limits.max_identities={2 * devices}")
    gateway = hub.call("PUT", "/devices/gateway", {"deviceId": "gateway", "capabilities": {"iotEdge": True}})
    hub.call("PUT", EDGE_HUB, {"authentication": AUTHENTICATION}, {"If-Match": "*"})
    child = {"deviceScope": gateway["deviceScope"]}
    lines = (
        json.dumps({"id": f"d{number}"} | ({} if number % (devices // CHILDREN) else child))
        for number in range(devices)
    )
    hub.roost("import", "-", text="\n".join(lines))

    headers = {"Authorization": token(hub.host + quote(EDGE_HUB), KEY)}
    connection = hub.connect()

    def list_scope() -> float:
        """Follows all pages as `$edgeHub` does, and returns the milliseconds."""
        begin, found, link = time.monotonic(), 0, None
        while True:
            body = {"pageSize": 10, "continuationLink": link, "authChain": "gateway"}
            page = request(connection, "POST", f"{EDGE_HUB}/devicesAndModulesInTargetDeviceScope", body, headers)
            found, link = found + len(page["devices"]), page["continuationLink"]
            if not link:
                break
        if found != CHILDREN + 1:
            raise SystemExit(f"the scope has {found} devices, not the gateway and its {CHILDREN} children")
        return (time.monotonic() - begin) * 1000

    times = [list_scope() for _ in range(21)]
    print_head(f"the scope of a gateway with {CHILDREN:,} children", "first, ms", "median", "longest")
    print_row(f"among {devices:,} devices", *(f"{value:.0f}" for value in (times[0], median(times), max(times))))


def main() -> None:
    parts = {"registrations": registrations, "scope": scope}
    binaries, chosen, quick = parse_arguments(__doc__, list(parts))
    for part in chosen:
        with new_hub(binaries) as hub:
            parts[part](hub, quick)


if __name__ == "__main__":
    main()
