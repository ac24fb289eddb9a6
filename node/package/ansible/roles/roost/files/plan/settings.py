"""A node's settings: the file node.toml, and how it differs from the one that the node has."""

import ipaddress
import json
import re
from pathlib import PurePosixPath
from typing import Any

from inventory import HEADER, Host, Inventory, url_host
from report import Report

from cluster import Cluster

# Settings by their dotted names, such as `log.format`.
Settings = dict[str, Any]

STATE_FOLDER = "/var/lib/roost"
CLIENT_PORTS = {"mqtt.listen": 8883, "amqp.listen": 5671, "https.listen": 443}
OPTIONAL_LISTENERS = ["mqtt.plaintext_listen", "kafka.listen", "https.probes", "dashboard.listen"]
LISTENERS = ["cluster.listen", *CLIENT_PORTS, *OPTIONAL_LISTENERS]
# The role derives these from other variables.
DERIVED = re.compile(
    r"cluster\.(node_id|peers|advertise|certificates\..*)|hub\.(name|aliases|policies_file)|tls\.(certificate|key)"
)
# Only a node that creates the hub reads these.
INITIAL = re.compile(r"(hub|limits)\..*")


def flatten(sections: dict[str, Any], prefix: str = "") -> Settings:
    settings: Settings = {}
    for key, value in sections.items():
        if isinstance(value, dict) and key != "headers":
            settings |= flatten(value, f"{prefix}{key}.")
        else:
            settings[f"{prefix}{key}"] = value
    return settings


def as_list(value: Any) -> list[str]:
    """A node accepts text with commas where it expects a list."""
    return [str(item).strip() for item in (value if isinstance(value, list) else str(value).split(",")) if item]


def peer_address(node: Host) -> str:
    port = str(flatten(node.variables["roost_settings"]).get("cluster.listen", "7600")).rpartition(":")[2]
    return f"{url_host(node.address)}:{port}"


def aliases(inventory: Inventory) -> set[str]:
    addresses = [str(node.address) for node in inventory.nodes if node.address.version == 4]
    return {*inventory.aliases, *addresses} - {inventory.hub}


def is_founder(node: Host, cluster: Cluster) -> bool:
    """Returns whether a node lists itself among its peers. Without data, such a node tries to form a cluster."""
    if cluster.is_new or cluster.members.get(node.id, {}).get("incarnation") == 0 and not node.machine.config:
        return True
    return any(peer.get("id") == node.id for peer in flatten(node.old_settings).get("cluster.peers", []))


def wanted(node: Host, inventory: Inventory, cluster: Cluster) -> Settings:
    founder = is_founder(node, cluster)
    has_ipv6 = any(address.version == 6 for address in [node.address, *inventory.floating_ips])
    everywhere = ["0.0.0.0", "[::]"] if has_ipv6 else ["0.0.0.0"]
    peers = [peer for peer in sorted(inventory.nodes, key=lambda peer: peer.id) if founder or peer is not node]
    settings: Settings = {
        "cluster.node_id": node.id,
        "cluster.listen": "[::]:7600" if node.address.version == 6 else "0.0.0.0:7600",
        "cluster.advertise": peer_address(node),
        "cluster.peers": [{"id": peer.id, "address": peer_address(peer)} for peer in peers],
        "cluster.certificates.ca": "ca.pem",
        "cluster.certificates.certificate": f"node-{node.id}.pem",
        "cluster.certificates.key": f"node-{node.id}-key.pem",
        "storage.dir": STATE_FOLDER,
        "hub.name": inventory.hub,
        "tls.certificate": "server.pem",
        "tls.key": "server-key.pem",
        "https.probes": "127.0.0.1:9600",
    }
    if founder:
        settings["hub.aliases"] = sorted({*aliases(inventory), *node.old_settings.get("hub", {}).get("aliases", [])})
        settings["hub.policies_file"] = "policies.toml"
    if has_ipv6:
        settings |= {name: [f"{host}:{port}" for host in everywhere] for name, port in CLIENT_PORTS.items()}
    if node.variables["roost_dashboard"]:
        settings["dashboard.listen"] = [f"{host}:8600" for host in everywhere]
    if node.variables["roost_kafka"]:
        settings["kafka.listen"] = [f"{host}:9093" for host in everywhere]
    if inventory.floating_ips:
        settings["addresses.networks"] = [str(ipaddress.ip_network(ip)) for ip in inventory.floating_ips]
    return settings | flatten(node.variables["roost_settings"])


def to_toml(settings: Settings) -> str:
    sections: dict[str, list[str]] = {}
    for name, value in settings.items():
        section, _, key = name.rpartition(".")
        sections.setdefault(section, []).append(f"{key} = {toml_value(value)}\n")
    tables = [(f"\n[{section}]\n" if section else "") + "".join(lines) for section, lines in sorted(sections.items())]
    return f"{HEADER}\n{''.join(tables)}"


def toml_value(value: Any) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(toml_value, value))}]"
    if isinstance(value, dict):
        return f"{{ {', '.join(f'{toml_value(str(key))} = {toml_value(item)}' for key, item in value.items())} }}"
    return json.dumps(value, ensure_ascii=False)


def changed(node: Host, settings: Settings) -> list[str]:
    old = flatten(node.old_settings)
    for peer in old.get("cluster.peers", []):
        if peer.get("id") == node.id:
            old.setdefault("cluster.advertise", peer.get("address"))
    return sorted(name for name in old.keys() | settings.keys() if old.get(name) != settings.get(name))


def needs_restart(name: str) -> bool:
    return name != "cluster.peers" and not INITIAL.fullmatch(name)


def folders(settings: Settings) -> list[str]:
    """Returns the node's folders that the package's unit cannot write."""
    paths = [str(settings[name]) for name in ("storage.dir", "files.dir") if name in settings]
    return [path for path in paths if not PurePosixPath(path).is_relative_to(STATE_FOLDER)]


def check(node: Host, settings: Settings, inventory: Inventory, cluster: Cluster, report: Report) -> None:
    for name in flatten(node.variables["roost_settings"]):
        if DERIVED.fullmatch(name):
            report.refuse(f"roost_settings cannot set {name}, which the role derives from its other variables")
    result = inventory.roost("config", "print", "--config", "/dev/stdin", stdin=to_toml(settings))
    if result.returncode != 0:
        error = re.sub(r"^error: |(?: in )?/dev/stdin(?::\d+)*:?", "", result.stderr)
        report.stop(f"{node.name}: roost_settings is invalid: {error}")
    for folder in folders(settings):
        if not folder.startswith("/"):
            report.refuse(f"{node.name}: the folder {folder} must be an absolute path")
    check_ports(node, settings, report)
    if cluster.is_new:
        first = wanted(inventory.nodes[0], inventory, cluster)
        for name in sorted(first.keys() | settings.keys()):
            if (INITIAL.fullmatch(name) or name == "cluster.name") and first.get(name) != settings.get(name):
                report.refuse(f"{name} differs between {inventory.nodes[0].name} and {node.name}")
    elif cluster.status.get("name") not in (None, settings.get("cluster.name", "roost")):
        report.refuse(f"{node.name}: roost_settings must set cluster.name to {cluster.status['name']}")
    if node.machine.data:
        check_change(node, settings, report)


def check_ports(node: Host, settings: Settings, report: Report) -> None:
    defaults = {name: f"0.0.0.0:{port}" for name, port in CLIENT_PORTS.items()}
    for name in LISTENERS:
        for listen in as_list((defaults | settings).get(name, [])):
            host, _, port = listen.rpartition(":")
            for address, program, pid in node.machine.listeners:
                other_host, _, other_port = address.rpartition(":")
                overlaps = host == other_host or {host, other_host} & {"0.0.0.0", "[::]", "*"}
                if port == other_port and overlaps and pid != node.machine.unit().pid:
                    report.refuse(f"{node.name}: port {port} is in use by {program}, but {name} needs it")


def check_change(node: Host, settings: Settings, report: Report) -> None:
    """Checks what changes for a node that has data."""
    old, names = flatten(node.old_settings), changed(node, settings)
    if PurePosixPath(node.machine.data) != PurePosixPath(settings["storage.dir"]):
        report.refuse(f"{node.name}: the data is in {node.machine.data}, so roost_settings must set storage.dir to it")
    if not old:
        return
    for name in names:
        if name in ("files.dir", "cluster.name"):
            report.refuse(f"{node.name}: the role cannot change {name} from {old.get(name, 'its default')}")
        elif INITIAL.fullmatch(name) and name in settings and not DERIVED.fullmatch(name):
            report.warnings.append(
                f"{node.name}: {name} applies only to a new hub; `roost hub set` changes the settings of this one"
            )
    if node.was_configured_by_hand:
        own = flatten(node.variables["roost_settings"])
        for name in names:
            if name in old and name not in own and needs_restart(name):
                remedy = "the role needs " + toml_value(settings[name]) if DERIVED.fullmatch(name) else None
                report.refuse(
                    f"{node.name}: node.toml was written by hand, and its {name} would be lost; "
                    + (remedy or "copy it to roost_settings")
                )
