"""A new hub for one benchmark: its commands, its load generator and its service API."""

import argparse
import base64
import hmac
import http.client
import json
import os
import shutil
import ssl
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import quote

from side_by_side.systems import Roost, SecondRoost

# The key of all devices and enrollments that benchmarks create.
KEY = "A" * 43 + "="
KEYS = {"primaryKey": KEY, "secondaryKey": KEY}


class DevHub:
    def __init__(self, binaries: Path, system: Roost) -> None:
        self.binaries, self.system = binaries, system
        self.target: list[str] = system.target
        self.manifest = json.loads(system.file.read_text())
        self.host: str = self.manifest["hostname"]
        owner = dict(part.split("=", 1) for part in self.manifest["connection_strings"]["iothubowner"].split(";"))
        self.owner_token = token(self.host, owner["SharedAccessKey"]) + "&skn=iothubowner"

    def command(self, *words: str) -> list[str]:
        return [str(self.system.binary), *words, "--data", str(self.system.folder)]

    def roost(self, *words: str, text: str = "", output: int = subprocess.PIPE) -> str:
        """Runs a command against this hub, whichever hub the environment names."""
        command, environment = self.command(*words), clean_environment()
        done = subprocess.run(command, env=environment, text=True, input=text, stdout=output, stderr=subprocess.PIPE)
        if done.returncode:
            raise SystemExit(f"roost {' '.join(words)}: {done.stderr}")
        return done.stdout

    def connect(self) -> http.client.HTTPSConnection:
        tls = ssl.create_default_context(cafile=self.manifest["ca"])
        connection = http.client.HTTPSConnection(self.manifest["nodes"][0]["address"], context=tls, timeout=120)
        connection.connect()
        return connection

    def call(self, method: str, path: str, body: object = None, headers: dict[str, str] | None = None) -> Any:
        """A request of the owner, on a connection of its own."""
        connection = self.connect()
        try:
            return request(connection, method, path, body, {"Authorization": self.owner_token} | (headers or {}))
        finally:
            connection.close()


def clean_environment() -> dict[str, str]:
    """Returns the environment without the variables that would direct a command to another hub."""
    return {name: value for name, value in os.environ.items() if not name.startswith("ROOST_")}


def request(connection: http.client.HTTPSConnection, method: str, path: str, body: object, more: dict[str, str]) -> Any:
    text = None if body is None else json.dumps(body)
    connection.request(method, f"{path}?api-version=2021-04-12", text, {"Content-Type": "application/json"} | more)
    answer = connection.getresponse()
    content = answer.read()
    if answer.status >= 300:
        raise SystemExit(f"{method} {path}: {answer.status} {content.decode()}")
    return json.loads(content)


def token(resource: str, key: str) -> str:
    scope, expiry = quote(resource, safe=""), int(time.time()) + 86_400
    signature = base64.b64encode(hmac.digest(base64.b64decode(key), f"{scope}\n{expiry}".encode(), "sha256"))
    return f"SharedAccessSignature sr={scope}&sig={quote(signature, safe='')}&se={expiry}"


def load(binaries: Path, *words: str) -> dict[str, Any]:
    """The JSON line of a run of `roost-load`. A run with errors has measured something else, and ends the script."""
    report: dict[str, Any] = json.loads(subprocess.check_output([str(binaries / "roost-load"), *words]))
    if report.get("errors"):
        raise SystemExit(f"roost-load {words[0]}: {report['errors']} errors, the first: {report['first_error']}")
    return report


@contextmanager
def new_hub(binaries: Path, nodes: int = 3, is_second: bool = False) -> Iterator[DevHub]:
    system = SecondRoost(binaries / "roost") if is_second else Roost(binaries / "roost")
    system.nodes = nodes
    try:
        system.start()
        yield DevHub(binaries, system)
    finally:
        system.stop()
        shutil.rmtree(system.folder, ignore_errors=True)


def parse_arguments(description: str | None, parts: list[str]) -> tuple[Path, list[str], bool]:
    """The folder of the binaries, the parts to run, and whether to be quick."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("binaries", type=Path, help="folder with roost and roost-load")
    parser.add_argument("--part", choices=parts, help="this part instead of all")
    parser.add_argument("--quick", action="store_true", help="smaller and shorter")
    arguments = parser.parse_args()
    return arguments.binaries, [arguments.part] if arguments.part else parts, arguments.quick


def print_head(*columns: str) -> None:
    print(f"\n| {' | '.join(columns)} |\n| --- |{' ---: |' * (len(columns) - 1)}")


def print_row(*cells: str) -> None:
    print(f"| {' | '.join(cells)} |", flush=True)
