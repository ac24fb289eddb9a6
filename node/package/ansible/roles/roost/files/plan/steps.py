"""The plan that the role's tasks carry out."""

import ipaddress
from typing import Any

import backups
import members
import settings
from inventory import Host, Inventory
from pki import Pki
from releases import Package, order
from report import Report

from cluster import Cluster


def plan(inventory: Inventory, pki: Pki, package: Package, cluster: Cluster, report: Report) -> dict[str, Any]:
    pki_commands = []
    if inventory.operation != "upgrade":
        pki_commands = pki.commands(report) + backups.commands(inventory, pki, report)
    pki_files = {"owner.txt": pki.owner, "archive.pub": backups.public_key(pki)}
    hosts = {host.name: plan_host(host, inventory, pki, package, cluster, report) for host in inventory.hosts}
    restarts = [node.name for node in inventory.nodes if hosts[node.name]["restart"]]
    if restarts and not cluster.is_new and not inventory.variables["roost_allow_downtime"]:
        if len(inventory.nodes) < 3 or cluster.hub.get("replication", 3) < 3:
            report.refuse("a restart interrupts a hub with under three replicas; add -e roost_allow_downtime=true")
        for problem in cluster.status.get("problems") or []:
            if "certificate" in problem and "expired" in problem:
                report.refuse(f"{problem}. To restart the nodes regardless, add -e roost_allow_downtime=true")
    listed = [node.id for node in inventory.nodes]
    used_ids = sorted({*pki.used_ids, *cluster.members, *listed})
    return {
        "command": inventory.command,
        "as_operator": cluster.options(as_operator=True),
        "as_owner": cluster.options(as_operator=False),
        "addresses": [node.via for node in inventory.nodes],
        "package": str(package.path),
        "pki": str(pki.folder),
        "pki_commands": pki_commands,
        "pki_files": [
            {"path": str(pki.folder / name), "content": f"{content}\n"}
            for name, content in pki_files.items()
            if content and not pki.read(name)
        ],
        "start": inventory.variables["roost_start"],
        "hosts": hosts,
        "member_commands": member_commands(inventory, cluster, report),
        "restarts": restarts,
        "hub_commands": hub_commands(inventory, package, cluster, report),
        "record": {
            "path": str(pki.record_path),
            "members": listed,
            "nodes": used_ids,
            "is_outdated": not pki.cluster_id or used_ids != pki.used_ids,
        },
    }


def plan_host(
    host: Host, inventory: Inventory, pki: Pki, package: Package, cluster: Cluster, report: Report
) -> dict[str, Any]:
    machine, is_upgrade = host.machine, inventory.operation == "upgrade"
    install = machine.version != package.version
    if install:
        over = f" over {machine.version}" if machine.version else ""
        report.changes.append(f"{host.name}: install the package {package.version}{over}")
    outdated_backups = [
        name
        for name in machine.units
        if name.startswith("roost-backup@") and machine.unit(name).is_running
        if install or machine.unit(name).is_outdated
    ]
    report.changes += [f"{host.name}: restart {name} for the new release" for name in outdated_backups]
    has_backup = host.is_backup and not is_upgrade and inventory.variables["roost_start"]
    steps: dict[str, Any] = {
        "install": install,
        "outdated_backups": outdated_backups,
        "backup": backups.plan(host, inventory, pki, report) if has_backup else None,
        "server_files": [],
        "config": "",
        "units": [],
        "start": host.is_node and not host.is_running and inventory.variables["roost_start"],
    }
    if not host.is_node:
        return steps

    reasons = ["an interrupted run"] if machine.is_restart_pending else []
    if is_upgrade:
        values = settings.flatten(host.old_settings)
        if install or machine.unit().is_outdated:
            reasons.append("the new release")
    else:
        values = settings.wanted(host, inventory, cluster)
        settings.check(host, values, inventory, cluster, report)
        steps |= plan_files(host, values, pki, cluster, report)
        reasons += filter(settings.needs_restart, settings.changed(host, values))
        if pki.reason_to_issue(f"node-{host.id}") or any(pki.differs(host, name) for name in certificate_files(host)):
            reasons.append("its certificates")
    restart = host.is_running and bool(reasons)
    # A node that fails at each start runs for a moment, but the quorum sees it as down.
    is_down = cluster.status.get("metaLeader") and cluster.members.get(host.id, {}).get("reachable") is False
    if restart and (cluster.is_new or is_down):
        # No quorum depends on it.
        steps["start"], restart = True, False
    if restart:
        report.changes.append(f"{host.name}: restart node {host.id} for {', '.join(reasons)}")
    elif steps["start"]:
        report.changes.append(f"{host.name}: start node {host.id}")
    probes = str(values.get("https.probes", "")).replace("0.0.0.0", "127.0.0.1").replace("[::]", "[::1]")
    return steps | {
        "restart": restart,
        "kill": order(machine.unit().release) < (0, 5),
        "units": ["roost-addresses", "roost"] if values.get("addresses.networks") else ["roost"],
        "ready_url": f"http://{probes}/readyz" if probes else "",
    }


def certificate_files(node: Host) -> list[str]:
    return ["ca.pem", f"node-{node.id}-key.pem", f"node-{node.id}.pem"]


def plan_files(node: Host, values: settings.Settings, pki: Pki, cluster: Cluster, report: Report) -> dict[str, Any]:
    def copy(name: str) -> dict[str, str]:
        is_secret = name.endswith(("-key.pem", ".toml"))
        owner, mode = ("roost", "0600") if is_secret else ("root", "0644")
        return {"source": str(pki.folder / name), "owner": owner, "mode": mode}

    names = certificate_files(node)
    if settings.is_founder(node, cluster) and not node.machine.data:
        names.append("policies.toml")
        if pki.cas and not pki.read("policies.toml"):
            report.refuse(f"{pki.folder}/policies.toml is missing, and a new cluster takes its keys from it")
    # A reissued certificate keeps its key, so another key shows that somebody has replaced the node's files.
    for name in "ca.pem", "server-key.pem":
        if node.was_configured_by_hand and name in node.machine.digests and pki.differs(node, name):
            report.refuse(f"{node.name}: /etc/roost/{name} would be lost; copy it and its pair to {pki.folder}")
    config = settings.to_toml(values)
    if config != node.machine.config:
        changed = f" ({', '.join(settings.changed(node, values))})" if node.machine.config else ""
        report.changes.append(f"{node.name}: write node.toml{changed.removesuffix(' ()')}")
    if node.is_running and pki.differs(node, "server.pem"):
        report.changes.append(f"{node.name}: replace the server certificate")
    return {
        "config": config,
        "folders": settings.folders(values),
        "node_files": [copy(name) for name in names],
        "server_files": [copy("server-key.pem"), copy("server.pem")],
    }


def command(label: str, arguments: list[str], report: Report) -> dict[str, Any]:
    report.changes.append(label)
    return {"label": label, "arguments": arguments}


def member_commands(inventory: Inventory, cluster: Cluster, report: Report) -> list[dict[str, Any]]:
    target = cluster.options(as_operator=True)
    commands = []
    for node in members.joining(inventory, cluster):
        arguments = ["cluster", "join", "--id", str(node.id), "--address", settings.peer_address(node), *target]
        commands.append(command(f"join node {node.id}", arguments, report))
    if (replaced := inventory.variables.get("roost_replaces")) in cluster.members:
        arguments = ["cluster", "remove", "--id", str(replaced), *target]
        commands.append(command(f"remove node {replaced} from the cluster", arguments, report))
        if cluster.members[replaced]["reachable"]:
            report.warnings.append(f"node {replaced} still runs; afterwards, run `systemctl disable --now roost` there")
    return commands


def hub_commands(inventory: Inventory, package: Package, cluster: Cluster, report: Report) -> list[dict[str, Any]]:
    as_operator = cluster.options(as_operator=True)
    if inventory.operation == "upgrade":
        releases = {order(member.get("release") or "")[:2] for member in cluster.members.values()}
        levels = {member.get("newestLevel") for member in cluster.members.values()}
        is_finished = releases == {order(package.version)[:2]} and levels == {cluster.status.get("level")}
        if inventory.variables["roost_finish_upgrade"] and not is_finished:
            return [command("finish the upgrade", ["cluster", "upgrade", *as_operator], report)]
        return []
    if not cluster.hub and not cluster.is_new:
        report.warnings.append("no node answers yet, so aliases and floating IPs are left to the next run")
        return []
    commands = []
    old = cluster.hub.get("aliases", [])
    if cluster.hub and (missing := sorted(settings.aliases(inventory) - set(old))):
        arguments = ["hub", "set", f"aliases={','.join(old + missing)}", *cluster.options(as_operator=False)]
        commands.append(command(f"add to the hub's aliases: {', '.join(missing)}", arguments, report))
    held = [ipaddress.ip_address(ip) for ip in cluster.hub.get("addresses", {})]
    for ip, written in zip(inventory.floating_ips, inventory.variables["roost_floating_ips"], strict=True):
        if ip in held:
            continue
        if any(written in node.machine.answering for node in inventory.nodes):
            report.refuse(f"the floating IP {ip} is in use by another machine or hub")
        arguments = ["hub", "address", "add", inventory.hub, str(ip), *as_operator]
        commands.append(command(f"add the floating IP {ip}", arguments, report))
    check_floating_ips(inventory, cluster, report)
    return commands


def check_floating_ips(inventory: Inventory, cluster: Cluster, report: Report) -> None:
    """Checks that some node may hold each floating IP of each hub."""
    networks = [
        ipaddress.ip_network(network, strict=False)
        for node in inventory.nodes
        for network in settings.as_list(settings.wanted(node, inventory, cluster).get("addresses.networks", []))
    ]
    existing = [ipaddress.ip_address(ip) for hub in cluster.status.get("hubs", []) for ip in hub.get("addresses", {})]
    for ip in existing + inventory.floating_ips:
        if not any(ip in network for network in networks):
            report.refuse(
                f"no node could hold the floating IP {ip}; list it in roost_floating_ips, cover it by "
                "addresses.networks in roost_settings, or run `roost hub address remove`"
            )
