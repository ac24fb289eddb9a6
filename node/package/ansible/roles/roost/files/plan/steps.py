"""The plan that the role's tasks carry out."""

import ipaddress
from typing import Any

import backups
import members
import settings
from inventory import Host, Inventory
from pair import Pair
from pki import Pki, is_ip
from releases import Package, order
from report import Report

from cluster import Cluster


def plan(clusters: list[Cluster], pair: Pair | None, package: Package, report: Report) -> dict[str, Any]:
    inventory, shared = clusters[0].inventory, clusters[0].pki.shared
    if pair and inventory.operation == "rehearse":
        return {"pair": pair.plan(report)}
    all_hosts = [host for cluster in clusters for host in cluster.inventory.hosts]
    pki_commands = []
    if inventory.operation != "upgrade":
        pki_commands = [command for cluster in clusters for command in cluster.pki.commands(report)]
        pki_commands += backups.commands(all_hosts, shared, report)
    pki_files = [(cluster.pki, "owner.txt", cluster.pki.owner) for cluster in clusters]
    pki_files.append((shared, "archive.pub", backups.public_key(shared)))

    # A bad release or setting reaches the standby first. Its level must never be below that of its primary.
    standby_first = sorted(clusters, key=lambda cluster: not cluster.is_standby)
    is_rollback = any(order(host.machine.unit().release)[:3] > order(package.version)[:3] for host in all_hosts)
    sites = standby_first[::-1] if is_rollback else standby_first
    hosts = {
        host.name: plan_host(host, cluster.inventory, cluster.pki, package, cluster, report) | {"site": index}
        for index, cluster in enumerate(sites)
        for host in cluster.inventory.hosts
    }
    restarts = [plan_restarts(cluster, hosts, report) for cluster in sites]
    member_steps = [
        command | {"site": index}
        for index, cluster in enumerate(sites)
        for command in member_commands(cluster.inventory, cluster, report)
    ]
    pair_steps = pair.plan(report) if pair else None
    return {
        "command": inventory.command,
        "as_owner": standby_first[-1].options(as_operator=False),
        "package": str(package.path),
        "pki_commands": pki_commands,
        "pki_files": [
            {"path": str(pki.folder / name), "content": f"{content}\n"}
            for pki, name, content in pki_files
            if content and not pki.read(name)
        ]
        + (pair.files() if pair else []),
        "start": inventory.variables["roost_start"],
        "sites": [cluster.access() | {"pki": str(cluster.pki.folder), "record": record(cluster)} for cluster in sites],
        "hosts": hosts,
        "member_commands": member_steps,
        "pair": pair_steps,
        "restarts": [name for names in restarts for name in names],
        # A rollback may be the cure for a standby that does not follow.
        "check_standby_after": restarts[0][-1] if pair_steps and all(restarts) and not is_rollback else "",
        "hub_commands": [
            step for cluster in standby_first for step in hub_commands(cluster.inventory, package, cluster, report)
        ],
    }


def plan_restarts(cluster: Cluster, hosts: dict[str, Any], report: Report) -> list[str]:
    inventory = cluster.inventory
    restarts = [node.name for node in inventory.nodes if hosts[node.name]["restart"]]
    if restarts and not cluster.is_new and not inventory.variables["roost_allow_downtime"]:
        if not has_spare_replica(cluster) and not cluster.serves_no_client():
            report.refuse("a restart interrupts a hub with under three replicas; add -e roost_allow_downtime=true")
        for problem in cluster.status.get("problems") or []:
            if "certificate" in problem and "expired" in problem:
                report.refuse(f"{problem}. To restart the nodes regardless, add -e roost_allow_downtime=true")
    return restarts


def has_spare_replica(cluster: Cluster) -> bool:
    return len(cluster.inventory.nodes) >= 3 and cluster.hub.get("replication", 3) >= 3


def record(cluster: Cluster) -> dict[str, Any]:
    pki, listed = cluster.pki, [node.id for node in cluster.inventory.nodes]
    used_ids = sorted({*pki.used_ids, *cluster.members, *listed})
    return {
        "path": str(pki.record_path),
        "hosts": [node.name for node in cluster.inventory.nodes],
        "members": listed,
        "nodes": used_ids,
        "is_outdated": not pki.cluster_id or used_ids != pki.used_ids,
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
        "backup": backups.plan(host, inventory, pki.shared, report) if has_backup else None,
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
        "keeps_quorum": has_spare_replica(cluster) and not inventory.variables["roost_allow_downtime"],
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


def member_commands(inventory: Inventory, cluster: Cluster, report: Report) -> list[dict[str, Any]]:
    target = cluster.options(as_operator=True)
    commands = []
    for node in members.joining(inventory, cluster):
        arguments = ["cluster", "join", "--id", str(node.id), "--address", settings.peer_address(node), *target]
        commands.append(report.command(f"join node {node.id}{inventory.at_site}", arguments))
    if (replaced := cluster.replaced) in cluster.members:
        arguments = ["cluster", "remove", "--id", str(replaced), *target]
        commands.append(report.command(f"remove node {replaced} from the cluster{inventory.at_site}", arguments))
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
            return [report.command(f"finish the upgrade{inventory.at_site}", ["cluster", "upgrade", *as_operator])]
        return []
    if not cluster.hub and not cluster.is_new:
        report.warnings.append("no node answers yet, so aliases and floating IPs are left to the next run")
        return []
    commands = []
    old = cluster.hub.get("aliases", [])
    # A standby gets the names from its primary.
    missing = sorted(name for name in settings.aliases(inventory) - set(old) if is_ip(name) or not cluster.is_standby)
    if cluster.hub and missing and not cluster.receives_copy:
        arguments = ["hub", "set", f"aliases={','.join(old + missing)}", *cluster.options(as_operator=False)]
        commands.append(report.command(f"add to the hub's aliases: {', '.join(missing)}", arguments))
    held = [ipaddress.ip_address(ip) for ip in cluster.hub.get("addresses", {})]
    for ip, written in zip(inventory.floating_ips, inventory.variables["roost_floating_ips"], strict=True):
        if ip in held:
            continue
        if any(written in node.machine.answering for node in inventory.nodes):
            report.refuse(f"the floating IP {ip} is in use by another machine or hub")
        arguments = ["hub", "address", "add", inventory.hub, str(ip), *as_operator]
        commands.append(report.command(f"add the floating IP {ip}", arguments))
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
