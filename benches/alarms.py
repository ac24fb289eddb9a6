#!/usr/bin/env python3
"""Measures how late alarms are raised and cleared, for silence and for values, and what rules on values cost ingest."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from http import HTTPStatus
from http.client import HTTPSConnection
from statistics import median

from dev_hub import KEY, KEYS, DevHub, load, new_hub, parse_arguments, print_head, print_row, token
from node_counters import metrics

SILENT_FOR = 10
TIMEOUT = 600
RULE = "/alarms/rules/bench"
IN_SERVICE = "NOT IS_DEFINED(tags.retired)"
# Each rule applies to every device. The readings of `roost-load` raise no alarm, and HOT raises that of the first rule.
VALUE_RULES = [
    {"raiseWhen": "$body.temperature > 38", "clearWhen": "$body.temperature < 37"},
    {"raiseWhen": "$body.temperature < -25", "severity": "critical"},
    {"raiseWhen": "$body.temperature > ($twin.properties.desired.limit ?? 45)"},
    {"raiseWhen": "$body.humidity > 90", "for": "5m"},
    {"raiseWhen": "$body.humidity < 20", "targetCondition": IN_SERVICE},
    {"raiseWhen": "$body.co2 > ($twin.tags.maxCo2 ?? 2000)", "targetCondition": IN_SERVICE},
    {"raiseWhen": "$body.battery < 10", "for": "1m", "targetCondition": IN_SERVICE},
    {"raiseWhen": "$body.status = 'fault'", "for": "2m"},
    {"raiseWhen": "$body.status = 'fault' AND $body.temperature > 36"},
    {"raiseWhen": "abs($body.temperature - 22) > 20 OR $body.humidity > 99"},
]
HOT = '{"temperature": 39}'
STEADY_RATE = 10_000
MESSAGES = "roost_mqtt_messages_total"


def create_devices(hub: DevHub, count: int) -> None:
    authentication = {"type": "sas", "symmetricKey": KEYS}
    file = hub.system.folder / "devices.txt"
    file.write_text("".join(json.dumps({"id": f"d{n}", "authentication": authentication}) + "\n" for n in range(count)))
    hub.roost("import", str(file))


def post(hub: DevHub, connection: HTTPSConnection, device: str, body: str) -> None:
    headers = {"Authorization": token(f"{hub.host}/devices/{device}", KEY)}
    connection.request("POST", f"/devices/{device}/messages/events?api-version=2021-04-12", body, headers)
    response = connection.getresponse()
    response.read()
    if response.status != HTTPStatus.NO_CONTENT:
        raise SystemExit(f"a message is refused: {response.status}")


def send(hub: DevHub, device: str) -> None:
    connection = hub.connect()
    post(hub, connection, device, "{}")
    connection.close()


def wait_for_alarms(hub: DevHub, count: int) -> None:
    deadline = time.monotonic() + TIMEOUT
    while (found := hub.call("GET", RULE)["openAlarms"]) != count:
        if time.monotonic() > deadline:
            raise SystemExit(f"{found} alarms are open instead of {count}")
        time.sleep(0.1)


def devices(hub: DevHub, quick: bool) -> None:
    print_head("silence, single devices", "seconds")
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
    print_head("silence, a fleet", "seconds")
    count = 10_000 if quick else 100_000
    create_devices(hub, count)
    deadline = time.monotonic() + SILENT_FOR
    hub.call("PUT", RULE, {"silentFor": f"{SILENT_FOR}s"})
    wait_for_alarms(hub, count)
    print_row(f"all of {count:,} alarms, after their deadline", f"{time.monotonic() - deadline:.2f}")


def create_value_rules(hub: DevHub, count: int) -> None:
    """Returns once the leaders have examined all `count` devices."""
    for number, rule in enumerate(VALUE_RULES):
        hub.call("PUT", f"{RULE}-{number}", rule)
    deadline = time.monotonic() + TIMEOUT
    while (matched := min(rule["matchedDevices"] for rule in hub.call("GET", "/alarms/rules"))) < count:
        if time.monotonic() > deadline:
            raise SystemExit(f"a rule matches {matched} devices instead of {count}")
        time.sleep(0.1)


def delete_value_rules(hub: DevHub) -> None:
    for number in range(len(VALUE_RULES)):
        hub.roost("alarm", "rule", "delete", f"bench-{number}")


def alarm_delays(hub: DevHub, numbers: range) -> list[float]:
    """For each device in turn, the milliseconds from sending a message until the API lists its alarm."""
    connection = hub.connect()
    delays = []
    for number in numbers:
        began = time.monotonic()
        post(hub, connection, f"d{number}", HOT)
        while True:
            connection.request("GET", f"/alarms?device=d{number}", None, {"Authorization": hub.owner_token})
            if json.load(connection.getresponse())["alarms"]:
                break
            if time.monotonic() > began + TIMEOUT:
                raise SystemExit(f"d{number} has no alarm")
            time.sleep(0.01)
        delays.append((time.monotonic() - began) * 1000)
    connection.close()
    return delays


def publish(hub: DevHub, seconds: int, *shape: str) -> float:
    report = load(hub.binaries, "publish", "--json", *hub.target, "--seconds", str(seconds), *shape)
    return float(report["acked_per_second"])


def delays_beside_steady_load(hub: DevHub, seconds: int, rate: int, numbers: range) -> list[float]:
    delays = []
    with ThreadPoolExecutor(1) as pool:
        # The generator first connects, and then warms up with a second's messages.
        warmed_up = metrics(hub)[MESSAGES] + rate
        running = pool.submit(publish, hub, seconds, "--rate", str(rate), "-w", "16")
        while metrics(hub)[MESSAGES] < warmed_up and not running.done():
            time.sleep(0.1)
        for number in numbers:
            delays += alarm_delays(hub, range(number, number + 1))
            if running.done():
                break
        running.result()
    return delays


def values(hub: DevHub, quick: bool) -> None:
    count, rounds, seconds, rate = (1_000, 1, 2, 500) if quick else (100_000, 3, 4, STEADY_RATE)
    create_devices(hub, count)
    windows = ["1", "16"]
    rates: dict[tuple[str, bool], list[float]] = {(window, on): [] for window in windows for on in (False, True)}
    after_peak = []
    for turn in range(rounds):
        if turn:
            delete_value_rules(hub)
        for window in windows:
            rates[window, False].append(publish(hub, seconds, "-w", window))
        create_value_rules(hub, count)
        for index, window in enumerate(windows):
            rates[window, True].append(publish(hub, seconds, "-w", window))
            # This alarm waits for whatever backlog the load has left in its partition.
            number = turn * len(windows) + index
            after_peak += alarm_delays(hub, range(number, number + 1))
    title = f"{len(VALUE_RULES)} rules over {count:,} devices"
    print_head(f"ingest, {title}", "msg/s without rules", "with them", "ratio")
    for window in windows:
        without, with_rules = (median(rates[window, on]) for on in (False, True))
        print_row(f"50 × {window}", f"{without:,.0f}", f"{with_rules:,.0f}", f"{with_rules / without:.2f}")
    step = count // (20 if quick else 50)
    situations = {
        "an idle hub": alarm_delays(hub, range(10, count, step)),
        f"beside {rate:,} msg/s": delays_beside_steady_load(hub, 2 * seconds, rate, range(11, count, step)),
        "right after the highest load": after_peak,
    }
    print_head(f"from a message to its alarm, {title}", "alarms", "p50 ms", "max ms")
    for name, delays in situations.items():
        print_row(name, str(len(delays)), f"{median(delays):.0f}", f"{max(delays):.0f}")


def main() -> None:
    parts = {"devices": devices, "fleet": fleet, "values": values}
    binaries, chosen, quick = parse_arguments(__doc__, list(parts))
    for part in chosen:
        with new_hub(binaries) as hub:
            parts[part](hub, quick)


if __name__ == "__main__":
    main()
