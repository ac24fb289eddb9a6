"""Kafka clients read the hub, alone and in groups."""

import argparse
import contextlib
import shutil
import subprocess
import sys
import time
import traceback
from collections import Counter
from datetime import UTC, datetime
from functools import partial
from itertools import groupby
from operator import itemgetter
from pathlib import Path

from dev_cluster import until
from hub import DEVICES, LARGEST_EVENT, PARTITIONS, TIMEOUT, Group, Hub
from reader import Reader, command

CONSUMER = ["group.protocol=consumer"]
COOPERATIVE = {
    "java": ["partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor"],
    "confluent-kafka": ["partition.assignment.strategy=cooperative-sticky"],
}
# The arguments with which a client exits at the end of the stream.
UNTIL_END = {"kcat": ["-e"], "flink": ["bounded"], "spark": []}


def reads_and_resumes_after_a_restore(hub, name, client, settings=()):
    if "" not in hub.bodies:
        hub.send_body("")
        hub.send_body("x" * LARGEST_EVENT)
    while len(hub.bodies) < 100_000:
        hub.send(count=250)
    hub.send()
    hub.read_amqp()
    with Reader(hub, client, name, settings) as reader:
        # ClickHouse makes no row of an empty value.
        reader.expect([event for event in hub.events if event.body or client != "clickhouse"])
        if client == "spark":
            reader.wait()
        elif client == "flink":
            await_commits(hub, name)
        reader.stop()

    hub.send()
    ends = hub.ends()
    hub.restore()
    # One partition continues after its gap, and the others end with theirs.
    hub.send(DEVICES[:1])
    events = hub.read_amqp()
    assert sum(end > ends[partition] + len(events) for partition, end in hub.ends().items()) == 1
    with Reader(hub, client, name, settings, UNTIL_END.get(client, [])) as reader:
        reader.expect(events)
        if client in UNTIL_END:
            reader.wait()
        else:
            assert hub.count_fetches(seconds=2) < 30, f"{client} does not wait at a gap that ends the stream"
            hub.send()
            events += hub.read_amqp()
            reader.expect(events)
            reader.stop()
            await_commits(hub, name)
        reader.expect(events)


def spark_with_a_limit_is_reported_in_a_gap_and_passes_it_without(hub, name, client):
    hub.send()
    hub.read_amqp()
    with Reader(hub, client, name) as reader:
        reader.wait()
    hub.restore()
    hub.send()
    with Reader(hub, client, name, arguments=["1000"]) as reader:
        feed = partial(hub.run, "events", "--text", "kafkaGap", "--since", "10m")
        until("the warning", lambda: "maxOffsetsPerTrigger" in feed(), TIMEOUT)
        assert not reader.events
    with Reader(hub, client, name) as reader:
        reader.expect(hub.read_amqp())


def commits_in_a_gap_before_the_first_event_stay_valid(hub, name, *clients):
    hub.send()
    for client in clients:
        hub.run("kafka", "group", "reset", f"{name}-{client}", "--to", "latest")
    hub.restore("--no-events")
    hub.bodies, hub.events = [], []
    hub.send()
    hub.read_amqp()
    for client in clients:
        # A client that discards its commit then misses the events.
        with Reader(hub, client, f"{name}-{client}", start="latest") as reader:
            reader.expect(hub.events)


def every_event_is_copied(hub: Hub, name: str, client: str) -> None:
    hub.send()
    hub.read_amqp()
    with Reader(hub, client, name) as reader:
        until("the copies", lambda: len(reader.events) >= len(hub.events) or not reader.parser.is_alive(), TIMEOUT)
    # The copy has offsets of its own.
    copies, events = ([event._replace(offset=0) for event in both] for both in [reader.events, hub.events])
    assert len(copies) == len(events), f"{client} copied {len(copies)} of {len(events)} events"
    for one, other in zip(*(sorted(both, key=itemgetter(0)) for both in [copies, events]), strict=True):
        assert one == other, f"{client} copied {one!s:.200}, and AMQP read {other!s:.200}"


def await_commits(hub, name):
    group, ends = Group(hub, name), hub.ends()
    until("the commits", lambda: group.commits() == ends)


def await_balance(hub, group, readers, members):
    """Sends events until the group is balanced. Then none may be missing, and new ones are read once."""
    sent = []

    def is_balanced():
        sent.extend(hub.send())
        # Sets the rate of events.
        time.sleep(0.5)
        return group.is_balanced(members)

    def counts():
        return Counter(event.body for reader in readers for event in reader.events)

    until(f"a balanced group of {members}", is_balanced, TIMEOUT)
    new = hub.send()
    until("every event", lambda: counts().keys() >= {*sent, *new})
    read = counts()
    assert all(read[body] == 1 for body in new), "an event was read twice in a stable group"


def assert_one_owner(readers):
    owners = {partition: set() for partition in PARTITIONS}
    changes = [(*change, index) for index, reader in enumerate(readers) for change in reader.changes]
    # Within a millisecond, the order of different readers is unknown.
    for _, simultaneous in groupby(sorted(changes, key=itemgetter(0)), itemgetter(0)):
        for _, is_assigned, partition, index in simultaneous:
            (owners[partition].add if is_assigned else owners[partition].discard)(index)
        assert all(len(indexes) <= 1 for indexes in owners.values()), f"a partition has two owners: {owners}"


def members_join_leave_and_are_killed(hub, name, *clients, settings=(), own_settings=None):
    hub.run("kafka", "group", "reset", name, "--to", "latest")
    group, readers = Group(hub, name), []
    with contextlib.ExitStack() as stack:
        for client in clients:
            readers.append(stack.enter_context(Reader(hub, client, name, (own_settings or {}).get(client, settings))))
            await_balance(hub, group, readers, len(readers))
        assert group.describe().type.name == ("CONSUMER" if settings == CONSUMER else "CLASSIC")
        readers[0].stop()
        await_balance(hub, group, readers, len(readers) - 1)
        readers[1].kill()
        await_balance(hub, group, readers, len(readers) - 2)
        for reader in readers[2:]:
            reader.stop()
    assert all(reader.events for reader in readers)
    assert_one_owner(readers)


def static_members_restart_without_a_rebalance(hub, name, *clients, settings=()):
    hub.run("kafka", "group", "reset", name, "--to", "latest")
    group, readers = Group(hub, name), []
    with contextlib.ExitStack() as stack:

        def start(client):
            readers.append(stack.enter_context(Reader(hub, client, name, [*settings, f"group.instance.id={client}"])))
            until("an assignment", lambda: readers[-1].changes)
            await_balance(hub, group, readers, min(len(readers), len(clients)))

        for client in clients:
            start(client)
        for client in clients:
            restarted, other = readers[-2:]
            changes = list(other.changes)
            restarted.stop()
            start(client)
            assert other.changes == changes, f"the restart of {client} has caused a rebalance"
    assert_one_owner(readers)


def the_group_tool_lists_describes_resets_and_deletes(hub, name, tool, client, settings=()):
    config = hub.folder / "tool.properties"
    config.write_text(hub.settings["java"])

    def run(*arguments):
        access = ["--bootstrap-server", hub.broker, "--command-config", config]
        done = subprocess.run([*command(tool), *access, *arguments], capture_output=True, text=True, timeout=TIMEOUT)
        return done.stdout + done.stderr

    def reset(*position):
        output = run("--group", name, "--reset-offsets", "--topic", hub.topic, "--execute", *position)
        assert "NEW-OFFSET" in output, output
        return group.commits()

    group = Group(hub, name)
    hub.send()
    hub.read_amqp()
    starts = hub.ends()
    assert reset("--to-latest") == starts
    hub.send()
    events = hub.read_amqp()
    with Reader(hub, client, name, settings) as reader:
        reader.expect(events)
        await_commits(hub, name)
        assert name in run("--list", "--type", "consumer" if settings else "classic", "--state", "stable").split()
        rows = [line.split()[:7] for line in run("--group", name, "--describe").splitlines()]
        [member] = group.describe().members
        for partition, end in hub.ends().items():
            assert [name, hub.topic, str(partition), str(end), str(end), "0", member.member_id] in rows, rows
        assert "GroupNotEmptyException" in run("--group", name, "--delete")
        reader.stop()
    first = datetime.fromtimestamp(min(event.time for event in events) / 1000, UTC)
    assert reset("--to-datetime", first.isoformat(timespec="milliseconds")) == starts
    assert reset("--to-earliest") == {event.partition: event.offset for event in reversed(hub.events)}
    assert "successful" in run("--group", name, "--delete")
    assert name not in run("--list").split()
    assert group.commits() == {}


def all_tests():
    """Returns each test's function and clients by its name."""
    read, share = reads_and_resumes_after_a_restore, members_join_leave_and_are_killed
    libraries = ["kcat", "confluent-kafka", "franz-go", "sarama", "kafka-go", "kafkajs", "aiokafka", "kafka-python"]
    libraries += ["sarama-2023", "quix"]
    tests = {client: (read, client) for client in [*libraries, "java", "clickhouse", "connect", "flink", "spark"]}
    # The members of a classic group need a common assignor.
    tests |= {
        "members-classic": (share, "java", "confluent-kafka", "kcat", "java"),
        "members-range": (share, "kafka-go", "sarama", "confluent-kafka"),
        "members-roundrobin": (share, "kafka-python", "aiokafka", "confluent-kafka"),
        "members-cooperative": (partial(share, own_settings=COOPERATIVE), "franz-go", "confluent-kafka", "java"),
        "members-kafkajs": (share, "kafkajs", "kafkajs", "kafkajs"),
        "members-consumer": (partial(share, settings=CONSUMER), "java", "confluent-kafka", "franz-go", "java"),
        "static": (static_members_restart_without_a_rebalance, "java", "confluent-kafka"),
        "mirror-maker": (every_event_is_copied, "mirror-maker"),
        "spark-gap": (spark_with_a_limit_is_reported_in_a_gap_and_passes_it_without, "spark"),
        "group-tool": (the_group_tool_lists_describes_resets_and_deletes, "group-tool", "confluent-kafka"),
    }
    for name in ["confluent-kafka", "franz-go", "java", "static", "group-tool"]:
        test, *clients = tests[name]
        tests[f"{name}-consumer"] = (partial(test, settings=CONSUMER), *clients)
    return tests | {"leading-gap": (commits_in_a_gap_before_the_first_event_stay_valid, *libraries, "java")}


def run_test(hub, name, test, *clients):
    try:
        test(hub, name, *clients)
    except Exception:
        traceback.print_exc()
        print(f"FAILED   {name}; the logs are in {hub.folder}", flush=True)
        return False
    print(f"passed   {name}", flush=True)
    return True


def main():
    tests = all_tests()
    parser = argparse.ArgumentParser(prog="scripts/test-clients.sh kafka --", description=__doc__)
    for option in ["--binary", "--address", "--output"]:
        parser.add_argument(option, required=True, help=argparse.SUPPRESS)
    parser.add_argument("names", nargs="*", metavar="TEST", default=list(tests), help=", ".join(tests))
    options = parser.parse_args()
    if unknown := [name for name in options.names if name not in tests]:
        parser.error(f"there is no test {unknown[0]}; choose from: {', '.join(tests)}")
    try:
        amqp_reader = command("amqp")
        for name in options.names:
            for client in tests[name][1:]:
                command(client)
    except subprocess.CalledProcessError as error:
        return error.returncode

    folder = Path(options.output)
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    hub = Hub(options.binary, options.address, folder, amqp_reader)
    with contextlib.closing(hub.cluster):
        results = [run_test(hub, name, *tests[name]) for name in options.names]
    if not all(results):
        return 1
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
