#!/usr/bin/env python3
"""Measures one node's CPU time for a registration with and without a signing request, and for a connection.

Each operation has its own TLS connection. The cases alternate, and a figure is the median of five rounds.
"""

import argparse
import base64
import hmac
import shutil
import socket
import ssl
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from statistics import median

from dev_hub import KEY, DevHub, new_hub, print_head, print_row, request, token
from side_by_side.processes import cpu_seconds

ROUNDS = 5
CLIENTS = 8
# Takes a number that is unique in the run.
Operation = Callable[[int], object]


def register(hub: DevHub, scope: str, name: str, csr: str | None) -> list[str]:
    """Returns the issued chain, if any."""
    key = base64.b64encode(hmac.digest(base64.b64decode(KEY), name.encode(), "sha256")).decode()
    path = f"/{scope}/registrations/{name}"
    headers = {"Authorization": token(path[1:], key) + "&skn=registration"}
    with closing(hub.connect()) as connection:
        result = request(connection, "PUT", f"{path}/register", {"csr": csr}, headers)
        while result["status"] == "assigning":
            time.sleep(0.02)
            result = request(connection, "GET", f"{path}/operations/{result['operationId']}", None, headers)
    chain: list[str] = result["registrationState"].get("issuedCertificateChain", [])
    if result["status"] != "assigned" or bool(chain) != bool(csr):
        raise SystemExit(f"the registration has failed: {result}")
    return chain


def connector(hub: DevHub, name: str, *certificate_and_key: Path) -> Operation:
    tls = ssl.create_default_context(cafile=hub.manifest["ca"])
    fields = [name, f"{hub.host}/{name}/?api-version=2021-04-12"]
    if certificate_and_key:
        tls.load_cert_chain(certificate_and_key[0], certificate_and_key[1])
    else:
        fields.append(token(f"{hub.host}/devices/{name}", KEY))
    body = b"\0\4MQTT\4" + (b"\x82" if certificate_and_key else b"\xc2") + b"\0\x3c"
    body += b"".join(len(field).to_bytes(2) + field.encode() for field in fields)
    length = [len(body)] if len(body) < 128 else [len(body) % 128 + 128, len(body) // 128]

    def connect(_number: int) -> None:
        with tls.wrap_socket(socket.create_connection((hub.host, 8883)), server_hostname=hub.host) as stream:
            stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            stream.sendall(bytes([0x10, *length]) + body)
            if stream.recv(4) != b"\x20\2\0\0":
                raise SystemExit(f"{name} is refused")
            stream.sendall(b"\xe0\0")

    return connect


def common_cases(hub: DevHub) -> dict[str, Operation]:
    pki = hub.system.folder / "factory"
    shutil.rmtree(pki, ignore_errors=True)
    for words in (["device-ca", "--name", "Factory"], ["device-cert", "certified"]):
        subprocess.run([hub.system.binary, "pki", *words, "--pki", pki], check=True, capture_output=True)
    hub.roost("ca", "add", "factory", str(pki / "ca.pem"))
    hub.roost("ca", "verify", "factory", "--pki", str(pki))
    hub.roost("device", "create", "certified", "--x509-ca")
    hub.roost("device", "create", "keyed", "--primary-key", KEY, "--secondary-key", KEY)
    scope = hub.call("GET", "/admin/provisioning")["idScope"]
    return {
        "connect with a token": connector(hub, "keyed"),
        "connect with another CA's certificate": connector(
            hub, "certified", pki / "certified.pem", pki / "certified-key.pem"
        ),
        "register without a request": lambda number: register(hub, scope, f"plain-{number}", None),
    }


def issuing_cases(hub: DevHub, count: int) -> dict[str, Operation]:
    key, certificate = hub.system.folder / "factory/certified-key.pem", hub.system.folder / "issued.pem"
    obtain = partial(register, hub, hub.call("GET", "/admin/provisioning")["idScope"])

    def csr(name: str) -> str:
        command = ["openssl", "req", "-new", "-key", str(key), "-subj", f"/CN={name}", "-outform", "DER"]
        return base64.b64encode(subprocess.check_output(command)).decode()

    requests = [csr(f"signed-{number}") for number in range(count)]
    certificate.write_text(ssl.DER_cert_to_PEM_cert(base64.b64decode(obtain("issued", csr("issued"))[0])))
    return {
        "register with a P-256 request": lambda number: obtain(f"signed-{number}", requests[number]),
        "connect with an issued certificate": connector(hub, "issued", certificate, key),
    }


def measure(hub: DevHub, name: str, operation: Operation, numbers: range) -> float:
    """Returns the CPU milliseconds of one operation. Connections share a device, so they are made one at a time."""
    before = cpu_seconds(hub.system.pids())
    with ThreadPoolExecutor(CLIENTS if name.startswith("register") else 1) as pool:
        list(pool.map(operation, numbers))
    return (cpu_seconds(hub.system.pids()) - before) * 1000 / len(numbers)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path, help="folder with roost")
    parser.add_argument("--baseline", type=Path, help="folder with an earlier roost, which need not issue certificates")
    parser.add_argument("--count", type=int, default=500, help="operations of each kind in a round")
    arguments = parser.parse_args()
    count = arguments.count
    group = ["enrollment", "create", "line", "--group", "--primary-key", KEY, "--secondary-key", KEY]
    with ExitStack() as stack:
        hub = stack.enter_context(new_hub(arguments.binaries, 1))
        hub.roost("ca", "create", "fleet")
        hub.roost(*group, "--issuing-ca", "fleet")
        cases = [(hub, *case) for case in (common_cases(hub) | issuing_cases(hub, ROUNDS * count)).items()]
        if arguments.baseline:
            old = stack.enter_context(new_hub(arguments.baseline, 1, is_second=True))
            old.roost(*group)
            cases += [(old, f"{name}, baseline", operation) for name, operation in common_cases(old).items()]
        cases.sort(key=lambda case: case[1])
        rounds = [[measure(*case, range(n * count, (n + 1) * count)) for case in cases] for n in range(ROUNDS)]
    print_head("operation", "CPU ms", "lowest", "highest")
    for (_, name, _), times in zip(cases, zip(*rounds, strict=True), strict=True):
        print_row(name, *(f"{value:.2f}" for value in (median(times), min(times), max(times))))


if __name__ == "__main__":
    main()
