#!/usr/bin/env python3
"""Checks, before a long build, for what would make the build or the start of its hub fail."""

import argparse
import errno
import ipaddress
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

# For each kind of build: its folder in the target directory, and the GiB that it needs there.
SPACE = {"dev": ("debug", 7), "test": ("debug", 20), "release": ("release", 5), "dist": ("dist-build", 8)}
MIN_FREE_GIB = 1
# The most that the clusters of `make test` hold at one time.
TEST_DATA_GIB = 5
# The default of `files.min_free_space`: with less, nodes refuse uploads.
FILES_RESERVE_GIB = 1
# Nodes place no replicas on a disk that has less free than both of these; see cluster/src/control/usage.rs.
PLACEMENT_RESERVE_GIB = 10
PLACEMENT_RESERVE_RATIO = 0.15
MAKE_ROOM = "free some space, or set ROOST_CACHE to a folder on another disk"
MAX_NODES = 64
# MQTT, AMQP, HTTPS, the cluster and metrics.
NODE_PORTS = (8883, 5671, 443, 7600, 9600)


def compiler_problems() -> Iterator[str]:
    command = ["c++", "-std=c++20", "-fsyntax-only", "-x", "c++", "-"]
    result = subprocess.run(command, input="#include <concepts>\n", capture_output=True, text=True)
    if result.returncode != 0:
        yield f"c++ cannot compile C++20, which RocksDB needs; install g++ 11 or newer\n{result.stderr}".strip()


def version_numbers(text: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", text)]


def test_tool_problems() -> Iterator[str]:
    for name, command, file in (("Python", "python3", ".python-version"), ("Node.js", "node", ".node-version")):
        needed = (Path(__file__).parents[1] / file).read_text().strip()
        found = shutil.which(command) and subprocess.check_output([command, "--version"], text=True).strip()
        if not found or version_numbers(found) < version_numbers(needed):
            yield f"the tests need {name} {needed} or newer, and this machine has {found or 'none'}"
    for command in ("fmt", "clippy"):
        if subprocess.run(["cargo", command, "--version"], capture_output=True).returncode != 0:
            yield f"`cargo {command}` is missing; run `rustup component add rustfmt clippy`"


def disk_problems(build: str) -> Iterator[str]:
    profile, needed = SPACE[build]
    folder = Path(os.environ["CARGO_TARGET_DIR"], profile)
    try:
        folder.mkdir(parents=True, exist_ok=True)
        tempfile.TemporaryFile(dir=folder).close()
    except OSError as error:
        yield f"cannot write to {folder}: {error.strerror}; set ROOST_CACHE to a writable folder"
        return
    free = shutil.disk_usage(folder).free / 2**30
    if free < needed:
        remaining = max(needed - used_gib(folder), MIN_FREE_GIB)
        if free < remaining:
            yield f"the disk of {folder} has {free:.1f} GiB free, and the build needs {remaining:.1f} GiB; {MAKE_ROOM}"


def test_data_problems() -> Iterator[str]:
    """Checks the room for the tests' nodes. Like them, it counts only the blocks that any user may take."""
    target = Path(os.environ["CARGO_TARGET_DIR"])
    disk = shutil.disk_usage(target)
    profile, whole_build = SPACE["test"]
    build = max(whole_build - used_gib(target / profile), 0)
    # The run deletes what earlier runs have left.
    free = disk.free / 2**30 + used_gib(target / "tmp")
    placement_reserve = min(PLACEMENT_RESERVE_GIB, disk.total / 2**30 * PLACEMENT_RESERVE_RATIO)

    def shortage(reserve: float, consequence: str) -> str:
        return (
            f"the disk of {target} has {free:.1f} GiB for the tests, which need {build + TEST_DATA_GIB + reserve:.1f}: "
            f"{build:.1f} for the rest of the build, {TEST_DATA_GIB} for their clusters, and {reserve:.1f} below which "
            f"nodes {consequence}; {MAKE_ROOM}"
        )

    if free < build + TEST_DATA_GIB + FILES_RESERVE_GIB:
        yield shortage(FILES_RESERVE_GIB, "refuse uploads")
    elif free < build + TEST_DATA_GIB + placement_reserve:
        print(f"warning: {shortage(placement_reserve, 'take no new replicas')}", file=sys.stderr)


def used_gib(folder: Path) -> float:
    # `du` fails if a file disappears meanwhile, but still prints the total.
    total = subprocess.run(["du", "-skx", folder], capture_output=True).stdout.split()
    return int(total[0]) / 2**20 if total else 0


def port_problems(first: ipaddress.IPv4Address, nodes: int) -> Iterator[str]:
    taken = []
    for address in (str(first + node) for node in range(nodes)):
        for port in NODE_PORTS:
            try:
                socket.create_server((address, port)).close()
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    yield f"cannot listen on {address}:{port}: {error.strerror}"
                    return
                taken.append(f"{address}:{port}")
    if taken:
        yield (
            f"another process listens on {', '.join(taken)}; `ss -ltnp` shows which. "
            "Stop it, or choose other addresses: make dev ADDRESS=127.0.1.1"
        )


def cluster_problems(data: Path, nodes: str, address: str) -> Iterator[str]:
    if data.exists() and not data.is_dir():
        yield f"DATA is {data}, which is not a folder"
        return
    # An existing cluster remembers its nodes and addresses.
    file = data / "dev.toml"
    saved = dict(re.findall(r'^(\w+) = "?([\d.]+)', file.read_text(), re.MULTILINE)) if file.is_file() else {}
    nodes = nodes or saved.get("nodes", "3")
    address = address or saved.get("first_address", "127.0.0.1")
    if not nodes.isdecimal() or not 1 <= int(nodes) <= MAX_NODES:
        yield f"NODES is {nodes}, and must be a number from 1 to {MAX_NODES}"
        return
    try:
        yield from port_problems(ipaddress.IPv4Address(address), int(nodes))
    except ValueError:
        yield f"ADDRESS is {address}, and must be an IPv4 address such as 127.0.1.1"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", choices=SPACE)
    parser.add_argument("--data", type=Path, help="the folder of the development cluster that will be started")
    parser.add_argument("--all-tests", action="store_true", help="also check the room for the clusters of `make test`")
    parser.add_argument("--nodes", default="")
    parser.add_argument("--first-address", default="")
    arguments = parser.parse_args()
    problems = [*compiler_problems(), *disk_problems(arguments.build)]
    if arguments.all_tests and not problems:
        problems += test_data_problems()
    if arguments.build == "test":
        problems += test_tool_problems()
    if arguments.data:
        problems += cluster_problems(arguments.data, arguments.nodes, arguments.first_address)
    if problems:
        sys.exit("\n".join(f"error: {problem}" for problem in problems))


main()
