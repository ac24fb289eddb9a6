"""The parts of month.py that copy events: backups, archives, nodes, repairs and standbys."""

import os
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

from archive import following
from dev_hub import DevHub, clean_environment, load
from month_hub import TIMEOUT, Bench, at_nodes
from node_counters import metrics
from side_by_side.systems import SecondRoost
from standby import HUB, Operator, addresses, wait_until
from sustained import MIB, folder_bytes

BASES = 7


def take_backup(hub: DevHub) -> Path:
    file = hub.system.folder / "hub.backup"
    hub.roost("backup", str(file))
    return file


def backup(bench: Bench) -> None:
    with bench.full_hub() as hub, bench.beside_load(hub, "backup"):
        file = take_backup(hub)
        bench.record("bytes in a backup for a reading", file.stat().st_size / bench.readings)
    with bench.timed("backup verify"):
        subprocess.run([hub.system.binary, "backup", "verify", file], check=True, stdout=subprocess.DEVNULL)


def wait_for(what: str, process: subprocess.Popen[bytes], condition: Callable[[], bool]) -> None:
    wait_until(what, lambda: process.poll() is not None or condition(), TIMEOUT, interval=0.25)
    if process.returncode is not None:
        raise SystemExit(f"{process.args!r} has exited with status {process.returncode}")


def archive_bytes(bench: Bench, hub: DevHub, name: str, base_every: str) -> int:
    folder = hub.system.folder / "archive"
    with bench.beside_load(hub, name), following(hub, folder, "--interval=1s", "--base-every", base_every) as follower:
        wait_for("the bases", follower, lambda: sum(not base.suffix for base in folder.glob("*/base-*")) >= BASES)
    return folder_bytes(folder)


def archive(bench: Bench) -> None:
    with bench.full_hub() as hub:
        size = archive_bytes(bench, hub, "seven bases", "1s")
        known = bench.figures.get("backup", {}).get("bytes in a backup for a reading")
        one = float(known.replace(",", "")) * bench.readings if known else take_backup(hub).stat().st_size
        bench.record("archive with seven bases, against one backup", size / one, 2)


def archive_log(bench: Bench) -> None:
    with bench.empty_hub() as hub:
        ratio = archive_bytes(bench, hub, "seven bases of a growing hub", "5s") / take_backup(hub).stat().st_size
        bench.record("archive with seven bases and the whole log, against one backup", ratio, 2)


def stop_third_node(hub: DevHub) -> None:
    pid = hub.system.pids()[2]
    os.kill(pid, signal.SIGTERM)
    wait_until("node 3 to stop", lambda: not Path(f"/proc/{pid}").exists())


@contextmanager
def running_node(hub: DevHub, number: int) -> Iterator[subprocess.Popen[bytes]]:
    config = hub.system.folder / f"node-{number}.toml"
    command = [str(hub.system.binary), "node", "--config", str(config)]
    with config.with_suffix(".log").open("a") as log:
        node = subprocess.Popen(command, env=clean_environment() | hub.system.environment, stdout=log, stderr=log)
    try:
        yield node
    finally:
        node.kill()
        node.wait()


def all_partitions(hub: DevHub, condition: Callable[[Any], bool]) -> bool:
    """Checks each partition's status. A node that does not respond yet fails the check."""
    try:
        partitions = hub.call("GET", "/admin/cluster")["partitions"]
    except (OSError, SystemExit):
        return False
    return bool(partitions) and all(map(condition, partitions))


def log_ends(hub: DevHub) -> dict[int, int]:
    return {status["id"]: status["lastLogIndex"] for status in hub.call("GET", "/admin/cluster")["partitions"]}


def has_reached(hub: DevHub, field: str, indexes: dict[int, int]) -> bool:
    return all_partitions(hub, lambda status: (status.get(field) or 0) > indexes[status["id"]])


def returning(bench: Bench) -> None:
    with bench.full_hub(log_bytes_for_absent="0", log_entries_kept="16", snapshot_after="16") as hub:
        first, second, third = (at_nodes(hub, number) for number in (1, 2, 3))
        stop_third_node(hub)
        ends, missed = log_ends(hub), 0
        while missed < bench.options.missed:
            shape = ["-c", "500", "-w", "4", "--seconds", "5", "--json"]
            missed += load(hub.binaries, "publish", *at_nodes(hub, 1, 2).target, *shape)["acked_in_all"]
        bench.record("readings that a node missed", missed, 0)
        wait_until("purged logs", lambda: all(has_reached(node, "purgedIndex", ends) for node in (first, second)))
        ends, ratios = log_ends(hub), []

        def has_caught_up() -> bool:
            is_done = has_reached(third, "appliedIndex", ends)
            # The others' logs would hide a surplus.
            folders = [hub.system.folder / f"node-{number}" for number in (1, 2, 3)]
            *others, own = (folder_bytes(folder) - folder_bytes(folder / "log") for folder in folders)
            ratios.append(own / min(others))
            return is_done

        # The node must outlast the load, because its end would cause elections.
        with ExitStack() as stack, bench.beside_load(hub, "returning node"):
            node = stack.enter_context(running_node(hub, 3))
            wait_for("node 3", node, has_caught_up)
            hub.roost("cluster", "status", "--wait")
            counters = metrics(third)
            if counters["roost_raft_snapshots_installed_total"] < len(ends):
                raise SystemExit("node 3 has caught up from the log, whose bytes are not counted")
            received = counters["roost_raft_snapshot_received_bytes_total"]
            bench.record("bytes sent to it for a missed reading", received / missed)
            bench.record("its peak disk, against the others'", max(ratios), 2)


def configure_fourth_node(hub: DevHub) -> str:
    """Returns the address of its cluster listener."""
    folder, third = hub.system.folder, addresses(hub)[2]
    address = IPv4Address(third) + 1
    issue = [str(hub.system.binary), "pki", "issue", "node", "--id", "4", "--pki", str(folder)]
    subprocess.run(issue, check=True, capture_output=True)
    text = (folder / "node-3.toml").read_text().replace("/node-3", "/node-4").replace("node_id = 3", "node_id = 4")
    lines = [line for line in text.splitlines() if not line.startswith("policies_file")]
    # The peers keep their addresses.
    lines = [line if line.startswith("address") else line.replace(f"{third}:", f"{address}:") for line in lines]
    (folder / "node-4.toml").write_text("\n".join(lines))
    return f"{address}:7600"


def new_node(bench: Bench) -> None:
    with bench.full_hub() as hub:
        address = configure_fourth_node(hub)
        stop_third_node(hub)
        with running_node(hub, 4) as node, bench.beside_load(hub, "new node"):
            hub.roost("cluster", "join", "--id", "4", "--address", address)
            hub.roost("cluster", "remove", "--id", "3")
            wait_for("node 4", node, lambda: all_partitions(hub, lambda status: set(status["voters"]) == {1, 2, 4}))
            hub.roost("cluster", "status", "--wait", f"{TIMEOUT}s")


def repair(bench: Bench) -> None:
    with bench.full_hub() as hub:
        stop_third_node(hub)
        file = max((hub.system.folder / "node-3/state").glob("*.sst"), key=lambda file: file.stat().st_size)
        damaged = bytearray(file.read_bytes())
        damaged[len(damaged) // 2] ^= 1
        # The other nodes have links to the original.
        file.unlink()
        file.write_bytes(damaged)
        # With this marker, the node finds the damage as it starts.
        file.with_suffix(".sst.damaged").touch()
        bench.record("size of a damaged file, MiB", len(damaged) / MIB, 0)
        log = hub.system.folder / "node-3.log"
        with ExitStack() as stack, bench.beside_load(hub, "its node's start and the repair"):
            node = stack.enter_context(running_node(hub, 3))
            wait_for("the repair", node, lambda: "a damaged file of events is repaired" in log.read_text())


def standby(bench: Bench) -> None:
    with bench.full_hub() as hub, bench.empty_hub(SecondRoost, bench.options.standby_nodes) as site:
        bench.record("nodes of the standby", bench.options.standby_nodes, 0)
        operator = Operator(site)
        # Every development cluster has this name as an alias.
        site.roost("hub", "alias", "remove", HUB)
        owner = hub.manifest["connection_strings"]["iothubowner"]
        source = ["--from", owner, "--from-via", ",".join(addresses(hub)), "--from-ca", hub.manifest["ca"]]
        with bench.beside_load(hub, "standby create", bench.options.standby_rate):
            create = site.command("standby", "create", *source)
            # Its progress goes to the log.
            if subprocess.run(create, env=clean_environment(), stdout=subprocess.DEVNULL).returncode:
                raise SystemExit("standby create has failed")
        with bench.timed("its catching up after the load"):
            hub.roost("standby", "set", HUB)
            wait_until("the standby to catch up", lambda: operator.lag() < 2, timeout=1200)
