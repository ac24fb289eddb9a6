#!/usr/bin/env python3
"""Measures plain MQTT: against the Azure dialect and other brokers, QoS 2, fan-out, sessions, wrong passwords."""

import base64
import hashlib
import json
import resource
import ssl
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median

from dev_hub import DevHub, load, new_hub, parse_arguments, print_head, print_row
from mqtt_load import PUBLISH, Client, Session, fan_out_seconds, throughput
from side_by_side.processes import resident_bytes, wait_until_idle
from side_by_side.systems import all_systems

PASSWORD = "bench-password"
PLAIN = ["--password", PASSWORD, "--client-id", "plain-{n}", "--topic", "plain-{n}/data"]
# Rounds of PBKDF2 for a password that the hub generates, and for one that somebody chooses.
GENERATED_ROUNDS, CHOSEN_ROUNDS = 101, 10_000
FAN_OUT = 5_000
RETAINED = 3_000
UNACKNOWLEDGED = 1_000
WAITING = 10


def create(hub: DevHub, names: list[str], profile: str, rounds: int) -> None:
    """Imports devices as from a password file of mosquitto."""
    salt = bytes(range(12))
    digest = hashlib.pbkdf2_hmac("sha512", PASSWORD.encode(), salt, rounds)
    stored = f"$7${rounds}${base64.b64encode(salt).decode()}${base64.b64encode(digest).decode()}"
    file = hub.system.folder / "passwords"
    file.write_text("".join(f"{name}:{stored}\n" for name in names))
    hub.roost("import", "--mosquitto-passwords", str(file), "--profile", profile)


def create_devices(hub: DevHub, count: int) -> None:
    create(hub, [f"plain-{number}" for number in range(count)], "device", GENERATED_ROUNDS)


def duration(quick: bool) -> list[str]:
    return ["--warm-up", "0.5", "--seconds", "1" if quick else "3"]


def dialects(binaries: Path, quick: bool) -> None:
    print_head("connections × window", "Azure dialect, msg/s", "plain", "plain against Azure")
    with new_hub(binaries) as hub:
        create_devices(hub, 50)
        for window in (1, 16):
            command = ["publish", "--json", *hub.target, "-c", "50", "-w", str(window), *duration(quick)]
            rates: dict[bool, list[float]] = {False: [], True: []}
            for is_plain in [False, True, True, False] * (1 if quick else 2):
                rates[is_plain].append(load(binaries, *command, *(PLAIN if is_plain else []))["acked_per_second"])
            azure, plain = median(rates[False]), median(rates[True])
            print_row(f"50 × {window}", f"{azure:,.0f}", f"{plain:,.0f}", f"{plain / azure:.2f}")


def delivered(binaries: Path, quick: bool) -> None:
    command = ["publish", "--json", "-c", "500", "-w", "16", *duration(quick)]
    with new_hub(binaries) as hub:
        create_devices(hub, 500)
        create(hub, ["load-subscriber"], "backend", GENERATED_ROUNDS)
        own = load(binaries, *command, *hub.target, *PLAIN, "--subscriber", "+/data")
    reports = {"Roost, 3 nodes, TLS": own}
    for peer in all_systems(binaries / "roost"):
        if peer.name.startswith("NATS") or (peer.name.startswith("mosquitto") and peer.transport == "TLS"):
            peer.start()
            try:
                reports[f"{peer.name}, {peer.transport}"] = load(binaries, *command, *peer.target, *peer.subscriber)
            finally:
                peer.stop()
    print_head("500 × 16 to one subscriber", "acked/s", "delivered/s", "delivered of acked", "Roost against it")
    for name, report in reports.items():
        rate, part = report["delivered_per_second"], report["delivered"] / report["acked_in_all"]
        ratio = f"{own['delivered_per_second'] / rate:.2f}"
        print_row(name, f"{report['acked_per_second']:,.0f}", f"{rate:,.0f}", f"{part:.0%}", ratio)


def addresses_of(hub: DevHub) -> list[tuple[str, int]]:
    return [(node["address"], 8883) for node in hub.manifest["nodes"]]


def connect(addresses: list[tuple[str, int]], ca: str, names: list[str], clean: bool) -> list[Client]:
    trust = ssl.create_default_context(cafile=ca)

    def client(number: int) -> Client:
        return Client(addresses[number % len(addresses)], trust, names[number], PASSWORD, clean)

    with ThreadPoolExecutor(16) as pool:
        return list(pool.map(client, range(len(names))))


def qos2(binaries: Path, quick: bool) -> None:
    names = [f"plain-{number}" for number in range(51)]
    rates = {}
    for case, qos, limit in [("QoS 1", 1, 20), ("QoS 2", 2, 20), ("QoS 2, `maxQos2InFlight` 1,024", 2, 1024)]:
        with new_hub(binaries) as hub:
            profile = {"publish": "#", "subscribe": "#", "connections": "many", "offline": "stream"}
            hub.roost("profile", "set", "all", "--file", "-", text=json.dumps(profile | {"maxQos2InFlight": limit}))
            create(hub, names, "all", GENERATED_ROUNDS)
            subscriber, *publishers = connect(addresses_of(hub), hub.manifest["ca"], names, clean=False)
            subscriber.subscribe("data/+", qos)
            topics = {client: f"data/{number}" for number, client in enumerate(publishers)}
            throughput(topics, subscriber, qos, window=16, seconds=1)
            rates[case] = throughput(topics, subscriber, qos, window=16, seconds=3 if quick else 10)
            for client in [subscriber, *publishers]:
                client.socket.close()
    print_head("50 × 16, persistent sessions", "completed/s", "of QoS 1", "delivered/s", "share", "generator's CPU")
    for case, (completed, received, cpu) in rates.items():
        inbound = f"{completed:,.0f}", f"{completed / rates['QoS 1'][0]:.2f}"
        outbound = f"{received:,.0f}", f"{received / completed:.2f}"
        print_row(case, *inbound, *outbound, f"{cpu:.0%}")


def print_fan_out(system: str, pids: list[int], clients: list[Client], quick: bool) -> None:
    publisher, *subscribers = clients
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda client: client.subscribe("all", 1), subscribers))
    times = []
    for _ in range(7 if quick else 31):
        # The broker still handles the acknowledgements of the previous round.
        wait_until_idle(pids)
        times.append(fan_out_seconds(publisher, "all", subscribers) * 1000)
    print_row(system, f"{median(times):.1f}", f"{max(times):.1f}")
    for client in clients:
        client.socket.close()


def fan_out(binaries: Path, quick: bool) -> None:
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    names = [f"plain-{number}" for number in range(FAN_OUT + 1)]
    print_head(f"one publish to {FAN_OUT:,} subscribers over TLS", "median ms", "slowest ms")
    with new_hub(binaries) as hub:
        hub.roost("profile", "set", "all", "--file", "-", text='{"publish": "all", "subscribe": "all"}')
        create(hub, names, "all", GENERATED_ROUNDS)
        clients = connect(addresses_of(hub), hub.manifest["ca"], names, clean=True)
        print_fan_out(hub.system.name, hub.system.pids(), clients, quick)
    for peer in all_systems(binaries / "roost"):
        if peer.name.startswith("mosquitto") and peer.transport == "TLS":
            _, address, _, ca = peer.target
            host, port = address.split(":")
            peer.start()
            try:
                print_fan_out(peer.name, peer.pids(), connect([(host, int(port))], ca, names, clean=True), quick)
            finally:
                peer.stop()


def open_session(hub: DevHub, name: str = "") -> Session:
    trust = ssl.create_default_context(cafile=hub.manifest["ca"])
    return Session(addresses_of(hub)[0], trust, "app", PASSWORD, name)


def print_times(title: str, times: dict[str, list[float]]) -> None:
    """Prints each case against the first."""
    print_head(title, "median ms", "fastest to slowest", "against the first")
    first = median(next(iter(times.values())))
    for case, seconds in times.items():
        spread = f"{min(seconds) * 1000:,.1f} to {max(seconds) * 1000:,.1f}"
        print_row(case, f"{median(seconds) * 1000:,.1f}", spread, f"{median(seconds) / first:.2f}")


def retained(binaries: Path, quick: bool) -> None:
    topics = [f"home/sensor-{number}/state" for number in range(RETAINED)]
    cases = {
        "one wildcard": ["home/#"],
        f"{RETAINED:,} exact filters": topics,
        f"{RETAINED:,} filters with wildcards": [topic.replace("state", "+") for topic in topics],
    }
    times: dict[str, list[float]] = {case: [] for case in cases}
    with new_hub(binaries) as hub:
        create(hub, ["app"], "backend", GENERATED_ROUNDS)
        publisher = open_session(hub)
        publisher.publish(topics, 1, retain=True)
        for _ in range(1 if quick else 9):
            for case, filters in cases.items():
                subscriber = open_session(hub)
                began = time.monotonic()
                subscriber.subscribe(filters, 0)
                publisher.publish(topics[:1], 1)
                subscriber.read(PUBLISH, RETAINED + 1)
                times[case].append(time.monotonic() - began)
                subscriber.close()
    print_times(f"{RETAINED:,} retained messages and then a live one", times)


def connack(binaries: Path, quick: bool) -> None:
    times: dict[int, list[float]] = {1: [], UNACKNOWLEDGED: []}
    with new_hub(binaries) as hub:
        create(hub, ["app"], "backend", GENERATED_ROUNDS)
        for count in times:
            session = open_session(hub, f"kept-{count}")
            session.subscribe([f"to/{count}"], 2)
            open_session(hub).publish([f"to/{count}"] * count, 2)
            session.read(PUBLISH, count)
            session.close()
        for _ in range(5 if quick else 21):
            for count, seconds in times.items():
                session = open_session(hub, f"kept-{count}")
                seconds.append(time.monotonic() - session.began)
                session.read(PUBLISH, count)
                session.close()
    print_times("CONNACK of a kept session", {f"{count:,} unacknowledged": seconds for count, seconds in times.items()})


def returning(binaries: Path, quick: bool) -> None:
    names = [f"kept-{number}" for number in range(3 if quick else 7)]
    times: dict[str, list[float]] = {}
    with new_hub(binaries) as hub:
        create_devices(hub, 50)
        create(hub, ["app"], "backend", GENERATED_ROUNDS)
        publisher = open_session(hub)
        command = ["publish", "--json", *hub.target, "-c", "50", "-w", "16", "--warm-up", "0"]
        command += ["--seconds", "1" if quick else "4"]
        for topic in ("idle", "busy"):
            for name in names:
                session = open_session(hub, f"{topic}-{name}")
                session.subscribe([f"{topic}/+/set"], 1)
                session.close()
            others = 0
            for number in range(WAITING):
                publisher.publish([f"{topic}/{number}/set"], 1)
                if topic == "busy":
                    others += load(binaries, *command, *(PLAIN if number % 2 else []))["acked_in_all"]
            seconds = times.setdefault(f"{others:,} other events", [])
            for earlier, name in enumerate(names):
                session = open_session(hub, f"{topic}-{name}")
                publisher.publish([f"{topic}/live/set"], 1)
                session.read(PUBLISH, WAITING + earlier + 1)
                seconds.append(time.monotonic() - session.began)
                session.close()
    print_times(f"CONNECT to a live message, with {WAITING} waiting", times)


def idle(binaries: Path, quick: bool) -> None:
    devices, settle_seconds = (3_000, 18) if quick else (5_000, 40)
    filters = [word for name in ("set", "command/#", "+/get") for word in ("--filter", f"plain-{{n}}/{name}")]
    with new_hub(binaries) as hub:
        create_devices(hub, devices)
        command = [str(binaries / "roost-load"), "idle", *hub.target, *PLAIN, "-c", str(devices), *filters]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1) as holder:

            def expect(line: str, answer: bool) -> None:
                assert holder.stdin and holder.stdout
                if answer:
                    holder.stdin.write("\n")
                if holder.stdout.readline().strip() != line:
                    raise SystemExit(f"{devices} idle connections cannot be held")

            expect("registered", answer=False)
            before = resident_bytes(hub.system.pids())
            expect("ready", answer=True)
            time.sleep(settle_seconds)
            growth = resident_bytes(hub.system.pids()) - before
            expect("lost 0", answer=True)
    print_head("idle plain devices with three filters", "KiB each")
    print_row(f"{devices:,}", f"{growth / devices / 1024:.1f}")


def passwords(binaries: Path, quick: bool) -> None:
    print_head("beside", "refused/s", "PUBACK p99 at 1,000 msg/s", "connect p99, password", "connect p99, token")
    with new_hub(binaries) as hub, ThreadPoolExecutor(4) as pool:
        create_devices(hub, 1)
        create(hub, [f"wave-{number}" for number in range(200)], "device", CHOSEN_ROUNDS)
        publish = ["publish", "--json", *hub.target, "--warm-up", "2", "--seconds", "5" if quick else "10"]
        others = [
            ["-c", "50", "-w", "100", "--rate", "1000"],
            ["--visits", "-c", "1", *PLAIN],
            ["--visits", "-c", "1", "--client-id", "visitor-{n}"],
        ]
        wave = ["refusals", "--json", *hub.target, "--password", "wrong", "--client-id", "wave-{n}", "-c", "200"]
        wave += ["--seconds", "8" if quick else "13"]
        for has_wave in (False, True):
            refusals = pool.submit(load, binaries, *wave) if has_wave else None
            reports = list(pool.map(lambda words: load(binaries, *publish, *words), others))
            refused = f"{refusals.result()['acked_per_second']:,.0f}" if refusals else "0"
            waits = (f"{report['p99_us'] / 1000:.1f} ms" if report["acked"] else "none came" for report in reports)
            print_row("200 clients with wrong passwords" if has_wave else "nothing", refused, *waits)


def main() -> None:
    parts = {
        "dialects": dialects,
        "delivered": delivered,
        "qos2": qos2,
        "fan-out": fan_out,
        "retained": retained,
        "connack": connack,
        "returning": returning,
        "idle": idle,
        "passwords": passwords,
    }
    binaries, chosen, quick = parse_arguments(__doc__, list(parts))
    for part in chosen:
        parts[part](binaries, quick)


if __name__ == "__main__":
    main()
