"""Three nodes with their own listener settings. Members read through a load balancer while nodes are killed.

Arguments: the `roost` binary, a folder, the first address, and optionally names of stories.
"""

import os
import sys
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, closing, suppress
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from forwarder import Forwarder
from kafka_readers.fixture import DEVICES, PARTITIONS, PROTOCOLS, KafkaHub, Member
from kafka_readers.wire import LATEST, PORT, connect
from plain.harness import equal, run_stories, until

BALANCER_PORT = 4930
MAX_CONNECTIONS = 16
# Both have their coordinator in partition 1.
GROUPS = ["a", "b"]


def coordinator(hub):
    return until("a leader", lambda: hub.rest("GET", "/admin/cluster")["partitions"][1]["leader"]) - 1


def send_with_retries(hub, node, body):
    for path in (f"/devices/{device}/messages/events" for device in DEVICES):
        until("an acknowledgement", lambda path=path: hub.request("POST", path, body, node)[0] == 204)


def check_progress(hub, node, members, body, committed):
    """Checks the earlier commits, and that each member reads and commits new events. Returns the new commits."""
    send_with_retries(hub, node, body)
    client = connect(hub, node=node)
    ends = client.offsets(LATEST)
    for group, member in zip(GROUPS, members, strict=True):
        equal(client.committed(group), committed)
        until(body, lambda member=member: member.errors or len(member.messages) >= sum(ends.values()))
        equal([member.offsets(partition) for partition in PARTITIONS], [list(range(end)) for end in ends.values()])
        equal((member.commit(), client.committed(group), member.revocations), ([], ends, 0))
    return ends


def check_restart(hub, node, ends):
    """A node that starts behind the others must refuse neither the credentials nor an offset that it lacks."""

    def try_connect():
        with suppress(OSError):
            return connect(hub, node=node)

    hub.start(node)
    client = until("the restarted node", try_connect)
    for partition, end in ends.items():
        fetched = client.fetch(end, partition, wait=100)
        assert fetched.error == 6 or (fetched.error, fetched.end) == (0, end), fetched
    hub.await_ready(node)


def members_keep_their_partitions_and_commits(hub):
    with ExitStack() as stack:
        node = (coordinator(hub) + 1) % 3
        balancer = stack.enter_context(closing(Forwarder((hub.nodes[0], BALANCER_PORT), (hub.nodes[node], PORT))))
        equal(connect(hub).metadata().brokers[0].port, BALANCER_PORT)
        for group in GROUPS:
            hub.run("kafka", "group", "reset", group, "--to", "earliest")
        members = [stack.enter_context(closing(Member(hub, *each))) for each in zip(GROUPS, PROTOCOLS, strict=True)]
        ends = check_progress(hub, node, members, b"with all nodes", dict.fromkeys(PARTITIONS, 0))

        for role in ("the coordinator", "the clients' node"):
            killed = coordinator(hub) if role == "the coordinator" else node
            hub.kill(killed)
            if killed == node:
                node = (node + 1) % 3
                balancer.point_to((hub.nodes[node], PORT))
            ends = check_progress(hub, node, members, f"without {role}".encode(), ends)
            check_restart(hub, killed, ends)


def a_connection_above_the_limit_waits_for_another_to_close(hub):
    with ThreadPoolExecutor(1) as pool, ExitStack() as stack:
        clients = [stack.enter_context(closing(connect(hub))) for _ in range(MAX_CONNECTIONS)]
        waiting = pool.submit(connect, hub)
        assert wait([waiting], timeout=0.5).not_done
        clients[0].close()
        equal(waiting.result().list_offset(LATEST).error, 0)


def a_node_advertises_itself_unless_its_port_is_that_of_a_balancer(hub):
    equal(connect(hub, node=1).metadata().brokers[0].host, hub.nodes[0])
    del os.environ["ROOST_KAFKA__ADVERTISED_PORT"]
    hub.kill(1)
    check_restart(hub, 1, {})
    by_name = hub.owner.replace(hub.nodes[0], "roost.local")
    for password, host in [(hub.owner, hub.nodes[1]), (by_name, "roost.local")]:
        equal(connect(hub, password, node=1).metadata().brokers[0].host, host)


if __name__ == "__main__":
    os.environ["ROOST_KAFKA__ADVERTISED_PORT"] = str(BALANCER_PORT)
    os.environ["ROOST_KAFKA__MAX_CONNECTIONS"] = str(MAX_CONNECTIONS)
    stories = [a_connection_above_the_limit_waits_for_another_to_close, members_keep_their_partitions_and_commits]
    stories.append(a_node_advertises_itself_unless_its_port_is_that_of_a_balancer)
    with closing(KafkaHub(*sys.argv[1:4], nodes=3)) as hub:
        hub.advertised_port = BALANCER_PORT
        run_stories(hub, [], stories, sys.argv[4:])
