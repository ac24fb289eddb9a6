"""Additional and restored hubs."""

from contextlib import closing

from confluent_kafka import TopicPartition
from kafka_readers.fixture import TOPIC
from kafka_readers.wire import EARLIEST, LATEST, Connection, batches, connect
from plain.harness import TIMEOUT, equal, until


def a_connection_belongs_to_one_hub(hub):
    second = hub.create_hub("second.local")
    second.send(b"of the second hub")
    first, client = connect(hub), connect(second)
    assert b"of the second hub" in client.fetch(client.beginning()).records
    equal((client.topic.name, client.metadata({"id": first.topic.id}).topics[0].error), ("second", 100))
    equal([client.fetch(0, topic=TOPIC).error, first.fetch(0, topic="second").error], [3, 3])
    equal((client.commit("second", 1), client.groups(), first.committed("second")), (0, {"second"}, {}))
    equal(Connection(hub).authenticate(hub.owner.replace(hub.nodes[0], "second.local")).error, 58)
    for name in ("roost_kafka_connections", "roost_kafka_events_total"):
        equal(hub.metric(name, 'hub="second.local"'), 1)
    # The offsets before a hub's first event are a gap, and not deleted events.
    assert b"of the second hub" in client.fetch(0).records
    equal(client.committed("second"), {0: client.beginning()})
    [lag] = second.rest("GET", "/messages/events/lag?consumerGroup=kafka:second")["consumerGroups"]
    equal([(each["events"], each["expiredEvents"]) for each in lag["partitions"]], [(1, 0)])

    hub.run("hub", "delete", "second.local", "--yes")
    client.expect_close()
    again = connect(hub.create_hub("second.local"))
    equal((again.groups(), again.topic.id == client.topic.id), (set(), False))


def restore(cluster, hub, *options):
    cluster.run("hub", "delete", "restored.local", "--yes")
    cluster.run("restore", cluster.folder / "kafka.backup", "--cluster", *options)
    until("the restored hub", lambda: hub.request("GET", "/messages/events/kafkaGroups")[0] == 200)
    return connect(hub)


def check_merged_stream(hub, cursor, expected):
    for start in ("from=earliest&rate=100", "last=10", f"cursor={cursor}", f"cursor={cursor}&rate=100"):
        page = hub.rest("GET", f"/messages/events/merged?{start}")
        equal((start, [event["sequenceNumber"] for event in page["events"]], page["skipped"]), (start, expected, 0))


def a_restore_keeps_commits_and_clients_pass_its_gap(cluster):
    """Takes the node's address from the first hub, because real clients dial the host of their connection string."""
    cluster.run("hub", "set", "aliases=roost.local", "--force")
    hub = cluster.create_hub("restored.local", partitions=2)
    hub.as_owner("hub", "set", f"aliases={hub.nodes[0]}")
    hub.owner = hub.owner.replace("restored.local", hub.nodes[0])
    before = connect(hub)
    ids = (before.topic.id, before.metadata().cluster)
    *saved, lost = range(before.beginning(), before.beginning() + 4)
    cursor = hub.rest("GET", "/messages/events/merged?from=earliest")["cursor"]
    for _ in saved:
        hub.send(b"saved")
    member = {"member": "first", "epoch": before.join_consumer("billing", "first").epoch}
    equal(before.commit("billing", saved[-1], **member), 0)
    empty_end = before.offsets(LATEST)[1]
    equal(before.commit("billing", empty_end, partition=1, **member), 0)
    hub.as_owner("backup", cluster.folder / "kafka.backup")
    hub.send(b"lost")
    equal(before.commit("billing", lost + 1, **member), 0)

    client = restore(cluster, hub)
    equal((client.topic.id, client.metadata().cluster), ids)
    equal(client.heartbeat("billing", **member).error, 25)
    # An empty partition begins after its gap, but its readers have missed nothing.
    equal(client.committed("billing"), client.offsets(EARLIEST) | {0: saved[-1]})
    equal(client.fetch(empty_end, partition=1, wait=100).error, 0)
    # The restored hub does not know at which number its original began.
    assert b"saved" in client.fetch(0).records
    end = client.list_offset(LATEST).offset
    assert end > lost + 100, end
    equal((hub.kcat_offsets("beginning", topic="restored"), client.commit("in-the-gap", lost + 1)), (saved, 0))
    for offset in range(lost, lost + 12):
        found = until("a batch", lambda offset=offset: batches(client.fetch(offset, wait=0)))
        equal(found, [(end - 1, end - 1, 0)])
    hub.await_feed("maxOffsetsPerTrigger")
    check_merged_stream(hub, cursor, saved)
    hub.send(b"after the gap")
    check_merged_stream(hub, cursor, [*saved, end])
    equal(hub.kcat_offsets("beginning", topic="restored"), [*saved, end])
    for group, expected in [("billing", [saved[-1], end]), ("in-the-gap", [end])]:
        with closing(hub.consumer(group)) as consumer:
            consumer.assign([TopicPartition("restored", 0)])
            equal(
                [message.error() or message.offset() for message in consumer.consume(len(expected), TIMEOUT)], expected
            )
        [lag] = hub.rest("GET", f"/messages/events/lag?consumerGroup=kafka:{group}")["consumerGroups"]
        equal(lag["events"], len(expected))
    # The gap's length depends on the time since the hub's creation. These commits always leave only a short part of it.
    equal(client.commit("near-the-end", end - 10), 0)
    equal(client.commit("near-the-end", client.offsets(EARLIEST)[1] - 10, partition=1), 0)
    [lag] = hub.rest("GET", "/messages/events/lag?consumerGroup=kafka:near-the-end")["consumerGroups"]
    equal([(each["events"], each["expiredEvents"]) for each in lag["partitions"]], [(1, 0), (0, 0)])

    client = restore(cluster, hub, "--partitions", 4)
    hub.send_to_all(b"in more partitions")
    committed = client.committed("billing")
    equal((committed, client.groups()), (client.offsets(EARLIEST) | {0: saved[-1]}, {"billing"}))
    for partition in (1, 2, 3):
        assert b"in more partitions" in client.fetch(committed[partition], partition).records


STORIES = [a_connection_belongs_to_one_hub]
IN_TURN = [a_restore_keeps_commits_and_clients_pass_its_gap]
