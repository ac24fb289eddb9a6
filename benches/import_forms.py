#!/usr/bin/env python3
"""How long `roost import` takes for each form of file, against a clean file of the same devices.

Every import goes into a new hub. Each round takes the forms in another order, and the table has the medians.
A valid form that takes more than 1.2 times as long as the clean file is named below the table, and the status is 3.
"""

import argparse
import base64
import contextlib
import json
import os
import random
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from results import MISSED_GOAL, build_of

BUDGET = 1.2
CLEAN, PIPE, FAULTY = "clean", "pipe", "a fault in every line"


def device(number):
    """Has only what a table can hold, too, so that the hub stores the same for every form."""
    keys = {name: base64.b64encode(os.urandom(32)).decode() for name in ("primaryKey", "secondaryKey")}
    return {"id": f"lamp-{number}", "status": "enabled", "statusReason": "Köln", "authentication": {"symmetricKey": keys}}


def forms(count):
    """Names of forms, and the bytes of their files."""
    devices = [device(number) for number in range(count)]
    lines = [json.dumps(each, ensure_ascii=False, separators=(",", ":")) for each in devices]
    clean = "\n".join(lines) + "\n"
    windows = clean.replace("\n", "\r\n")
    yield CLEAN, clean.encode()
    yield PIPE, clean.encode()
    yield "UTF-8 with BOM, CRLF", windows.encode("utf-8-sig")
    yield "UTF-16, CRLF", windows.encode("utf-16")
    yield "doubled quotes", "".join('"' + line.replace('"', '""') + '"\r\n' for line in lines).encode()
    yield "over several lines", "\n".join(json.dumps(each, indent=2) for each in devices).encode()
    yield "array on one line", f"[{','.join(lines)}]".encode()
    yield "array, indented", json.dumps(devices, indent=2).encode()
    rows = [["id", "status", "statusReason", "primaryKey", "secondaryKey"]]
    for each in devices:
        rows.append([each["id"], each["status"], each["statusReason"], *each["authentication"]["symmetricKey"].values()])
    yield "table", "".join(";".join(row) + "\r\n" for row in rows).encode()
    state = {each.pop("id"): {"identity": each} for each in devices}
    yield "az iot hub state export", json.dumps({"devices": state}, indent=4).encode()
    yield FAULTY, clean.replace('"status"', '"statos"').encode()


@contextlib.contextmanager
def new_hub(arguments):
    """Gives the folder of a hub that serves."""
    with tempfile.TemporaryDirectory() as folder, open(Path(folder, "log"), "w") as log:
        data = Path(folder, "data")
        place = ["--nodes", str(arguments.nodes), "--first-address", arguments.first_address, "--data", data]
        build_of(arguments.roost)
        with subprocess.Popen([arguments.roost, "dev", *place], stdout=log, stderr=log) as hub:
            try:
                while not (data / "dev.json").exists():
                    if hub.poll() is not None:
                        sys.exit(Path(log.name).read_text())
                    time.sleep(0.1)
                yield data
            finally:
                hub.send_signal(signal.SIGINT)


def measure(arguments, form, file):
    """Seconds of one import, which must end as its form calls for."""
    source, piped = ("-", file.read_bytes()) if form == PIPE else (file, None)
    with new_hub(arguments) as data:
        command = [arguments.roost, "import", source, "--data", data, "--errors", data / "errors"]
        begun = time.monotonic()
        ended = subprocess.run(command, input=piped, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        seconds = time.monotonic() - begun
    told = ended.stdout.decode()
    expected = f"{arguments.lines} of {arguments.lines} lines failed" if form == FAULTY else f"imported {arguments.lines} "
    if expected not in told or len(told.splitlines()) > 5:
        sys.exit(f"{form}: {told[:2000]}")
    return seconds


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--roost", default="./roost")
    parser.add_argument("--lines", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--first-address", default="127.0.0.1")
    arguments = parser.parse_args()
    # It would send the devices to another hub.
    os.environ.pop("ROOST_CONNECTION_STRING", None)

    with tempfile.TemporaryDirectory() as folder:
        seconds = {}
        for form, content in forms(arguments.lines):
            Path(folder, form).write_bytes(content)
            seconds[form] = []
        for _ in range(arguments.rounds):
            for form in random.sample(list(seconds), len(seconds)):
                seconds[form].append(measure(arguments, form, Path(folder, form)))

    medians = {form: statistics.median(times) for form, times in seconds.items()}
    print(f"| {arguments.lines:,} devices | seconds | fastest to slowest | against clean |\n|---|---:|---:|---:|")
    for form, times in seconds.items():
        print(f"| {form} | {medians[form]:.2f} | {min(times):.2f} to {max(times):.2f} | {medians[form] / medians[CLEAN]:.2f} |")
    slow = [form for form in medians if form != FAULTY and medians[form] > BUDGET * medians[CLEAN]]
    if slow:
        print(f"\nMore than {BUDGET} times as long as the clean file: {'; '.join(slow)}.")
        sys.exit(MISSED_GOAL)


if __name__ == "__main__":
    main()
