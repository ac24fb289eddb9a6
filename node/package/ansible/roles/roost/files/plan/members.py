"""Checks that the hosts' data, the inventory and the cluster agree on who the members are."""

from inventory import Host, Inventory
from pki import Pki
from report import Report

from cluster import Cluster

REGAIN_QUORUM = "first regain the quorum: start the nodes that have data, and if they are too few, run `roost rescue`"


def check_data(inventory: Inventory, pki: Pki, report: Report) -> None:
    if not pki.cas:
        return
    known = [node.machine.cluster for node in inventory.nodes if node.machine.cluster and pki.is_trusted_by(node)]
    expected = pki.cluster_id or max(known, key=known.count, default="")
    if known and expected not in known:
        report.stop(
            f"the nodes hold the data of cluster {known[0]}, but {pki.record_path} names {expected}; "
            "if you have restored or rescued the cluster, delete that file"
        )
    for node in inventory.nodes:
        machine = node.machine
        if not machine.data:
            continue
        configured = node.old_settings.get("cluster", {}).get("node_id", 0)
        if machine.cluster != expected if machine.cluster else not pki.is_trusted_by(node):
            report.refuse(
                f"{node.name}: {machine.data} holds the data of another cluster {machine.cluster}".rstrip()
                + "; check the host and its mounts, or move the data away"
            )
        elif (found := machine.node or configured) not in (0, node.id):
            report.refuse(
                f"{node.name}: {machine.data} holds the data of node {found}, but roost_node_id is {node.id}; correct "
                "the id. If that node was removed, stop it and move its data away"
            )


def joining(inventory: Inventory, cluster: Cluster) -> list[Host]:
    return [node for node in inventory.nodes if cluster.members and node.id not in cluster.members]


def assign_replaced(clusters: list[Cluster], report: Report) -> None:
    """Finds the site of roost_replaces. Both may have that id, but only one has dropped it from the inventory."""
    if not (replaced := clusters[0].inventory.variables.get("roost_replaces")):
        report.stop("name the node to remove: -e roost_replaces=ID")
    known = [cluster for cluster in clusters if replaced in cluster.members or cluster.was_removed(replaced)]
    dropped = [cluster for cluster in known if all(node.id != replaced for node in cluster.inventory.nodes)]
    for cluster in dropped or known or clusters:
        cluster.replaced = replaced


def check_members(inventory: Inventory, pki: Pki, cluster: Cluster, report: Report) -> None:
    if cluster.is_new:
        if inventory.operation != "install":
            report.refuse(f"no host{inventory.at_site} has the data of a cluster; install.yml creates one")
        elif pki.is_recorded and inventory.variables["roost_start"]:
            report.refuse(
                f"{pki.record_path} records a cluster, but no host has its data; check the inventory and the mounts. "
                "To restore a backup, add -e roost_start=false. To create an empty cluster under the same name, delete "
                "that file"
            )
        elif not inventory.variables["roost_start"]:
            report.warnings.append(
                "no node will be started. Next, run `roost restore` on one node and start it. Then delete "
                f"{pki.record_path} if it exists, and run install.yml without roost_start"
            )
        return
    if not inventory.variables["roost_start"]:
        report.refuse("roost_start can be turned off only for machines without data")
    if not cluster.members:
        check_without_status(inventory, report)
        return
    for node in inventory.nodes:
        member = cluster.members.get(node.id)
        if member and not node.machine.data and member["incarnation"] > 0:
            replace = f"give the host a new roost_node_id, and run replace-node.yml with -e roost_replaces={node.id}"
            report.refuse(
                f"{node.name}: node {node.id} has run before, but this host has none of its data; check the mount. "
                f"If the data is lost, {replace if cluster.status.get('metaLeader') else REGAIN_QUORUM}"
            )
        elif member and not node.machine.data and inventory.operation != "install":
            report.refuse(f"{node.name}: node {node.id} has never started; run install.yml first")
        elif not member and (node.machine.cluster or cluster.was_removed(node.id)):
            report.refuse(
                f"{node.name}: node {node.id} was removed from the cluster; take the host out of the inventory, "
                "or give it a new roost_node_id and an empty data folder"
            )
        elif not member and inventory.operation not in ("add-node", "replace-node"):
            report.refuse(f"{node.name}: the cluster has no node {node.id}; add it with add-node.yml")
    check_absent(inventory, pki, cluster, report)


def check_without_status(inventory: Inventory, report: Report) -> None:
    """No node answers, so the members are unknown. A host without data could form a second cluster."""
    if inventory.operation in ("add-node", "replace-node"):
        report.refuse(f"no node of the cluster runs{inventory.at_site}; start them first")
        return
    for node in inventory.nodes:
        if not node.machine.data:
            report.refuse(f"{node.name} has no data, and no node says whether it should; start the other nodes first")


def check_absent(inventory: Inventory, pki: Pki, cluster: Cluster, report: Report) -> None:
    """Checks the members that are not in the inventory. Only a node that is being replaced may be one."""
    listed = {node.id for node in inventory.nodes}
    if replaced := cluster.replaced:
        if replaced in listed:
            report.stop(f"node {replaced} is still in the inventory; put its successor there, with a new roost_node_id")
        if replaced not in cluster.members and not cluster.was_removed(replaced):
            report.refuse(f"roost_replaces: the cluster has no node {replaced}")
        # The successor may have joined in an interrupted run, which has not recorded it.
        has_successor = joining(inventory, cluster) or (listed - set(pki.used_ids) if pki.used_ids else len(listed) > 2)
        if replaced in cluster.members and not has_successor:
            report.refuse(f"the inventory has no new host to take the place of node {replaced}")
    for absent in sorted(cluster.members.keys() - listed - {replaced}):
        report.refuse(
            f"node {absent} at {cluster.members[absent]['address']} is a member of the cluster, but is not in the "
            "inventory; list it, replace it with replace-node.yml, or run `roost cluster remove`"
        )
    if joining(inventory, cluster) and not cluster.status.get("metaLeader"):
        report.refuse(f"the cluster has no quorum, so no node can join it; {REGAIN_QUORUM}")
