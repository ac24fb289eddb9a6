"""Groups of both protocols."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from confluent_kafka.admin import AdminClient
from kafka_readers.fixture import PARTITIONS, TOPIC, Member
from kafka_readers.wire import connect, encode, first_partition, parse_layout
from plain.harness import TIMEOUT, equal, until


def check_members(hub, protocol):
    group, admin = f"{protocol}-members", AdminClient(hub.client_settings())
    hub.run("kafka", "group", "reset", group, "--to", "earliest")

    def check_shares(phase, *members):
        until(phase, lambda: all(len(member.partitions) == len(PARTITIONS) / len(members) for member in members))
        equal(set().union(*(member.partitions for member in members)), set(PARTITIONS))
        hub.send_to_all(body := f"{group}: {phase}".encode())
        for member in members:
            member.await_body(body)
            equal(member.commit(), [])
        described = admin.describe_consumer_groups([group])[group].result(TIMEOUT)
        shares = [sorted(each.partition for each in member.assignment.topic_partitions) for member in described.members]
        equal(sorted(shares), sorted(sorted(member.partitions) for member in members))
        equal((described.type.name.lower(), described.members[0].client_id), (protocol, f"{protocol}-client"))

    with closing(Member(hub, group, protocol)) as first:
        check_shares("one member", first)
        with closing(Member(hub, group, protocol)) as second:
            check_shares("two members", first, second)
            first.close()
            check_shares("the remaining member", second)
    for partition in PARTITIONS:
        offsets = {*first.offsets(partition), *second.offsets(partition)}
        equal(offsets, set(range(len(offsets))))
    # Other stories' events may have arrived after a commit, and so may repeat.
    bodies = [message.value() for message in first.messages + second.messages]
    equal(sum(body.startswith(group.encode()) for body in bodies), 3 * len(PARTITIONS))
    assert group in [listed.group_id for listed in admin.list_consumer_groups().result(TIMEOUT).valid]
    admin.delete_consumer_groups([group])[group].result(TIMEOUT)
    equal(connect(hub).committed(group), {})


def classic_members_join_and_leave_without_missing_an_event(hub):
    check_members(hub, "classic")


def consumer_members_join_and_leave_without_missing_an_event(hub):
    check_members(hub, "consumer")


def kcat_continues_from_the_commits_of_its_group(hub):
    for body in (b"kcat-1", b"kcat-2"):
        hub.send_to_all(body)
        printed = hub.kcat("-e", "-Xauto.offset.reset=earliest", "-G", "kcat", TOPIC)
        equal([line for line in printed.splitlines() if line.startswith(b"kcat")], [body] * len(PARTITIONS))


def a_classic_group_refuses_outdated_members_and_expires_silent_ones(hub):
    client, group = connect(hub), "classic-rules"

    def heartbeat(joined, **fields):
        return client.call("Heartbeat", group=group, **{"member": joined.member, "epoch": joined.epoch} | fields).error

    def sync(joined):
        assignments = [{"member": joined.member, "data": b"any layout"}]
        synced = client.call(
            "SyncGroup", group=group, member=joined.member, epoch=joined.epoch, assignments=assignments
        )
        equal((joined.error, synced.error, synced.data), (0, 0, b"any layout"))
        return joined

    equal([client.join_classic(group, timeout=timeout).error for timeout in (5999, 1_800_001)], [26, 26])
    old = sync(client.join_classic(group, instance="pod"))
    equal([heartbeat(old), heartbeat(old, member="unknown"), client.commit(group, 0)], [0, 25, 25])
    equal([client.join_classic(group, "other").error, client.join_classic(group, kind="connect").error], [23, 23])
    equal([client.join_consumer(group, "other").error, client.delete(group)], [69, 68])

    with ThreadPoolExecutor(1) as pool:
        joining = pool.submit(connect(hub).join_classic, group, timeout=6000)
        until("a rebalance", lambda: heartbeat(old) == 27)
        current = sync(client.join_classic(group, member=old.member, instance="pod"))
        silent = joining.result()
    equal({member.id for member in current.members}, {current.member, silent.member})
    equal([heartbeat(old), client.commit(group, 0, member=current.member, epoch=old.epoch)], [22, 22])
    equal(client.committed(group), {})
    until("the silent member's expiry", lambda: heartbeat(current) == 27)
    equal(heartbeat(silent), 25)

    restarted = sync(client.join_classic(group, instance="pod"))
    equal([heartbeat(current, instance="pod"), heartbeat(restarted, instance="pod")], [82, 0])
    equal(client.call("LeaveGroup", group=group, member=restarted.member).error, 0)
    equal(client.join_consumer(group, "other").error, 0)


def a_classic_group_owns_each_partition_once_under_all_names(hub):
    hub = hub.create_hub("new.local", partitions=2)
    hub.as_owner("hub", "set", "aliases=former.local")
    client, group = connect(hub), "renamed"

    def assignment(**names):
        topics = [{"name": name, "partitions": partitions} for name, partitions in names.items()]
        layout = parse_layout("version:h topics:[name:text partitions:[i]] data:bytes later:i")
        return encode(layout, {"version": 9, "topics": topics, "data": b"kept"})

    with ThreadPoolExecutor(2) as pool:
        joined = list(pool.map(lambda each: each.join_classic(group), [client, connect(hub)]))
    joined.sort(key=lambda each: each.member != each.leader)
    sent = [assignment(former=[0, 1], other=[0]), assignment(NEW=[0], new=[0])]
    assignments = [{"member": each.member, "data": data} for each, data in zip(joined, sent, strict=True)]
    for each, expected in zip(joined, [assignment(former=[1], other=[0]), assignment(new=[0])], strict=True):
        synced = client.call("SyncGroup", group=group, member=each.member, epoch=each.epoch, assignments=assignments)
        equal((synced.error, synced.data), (0, expected))
    hub.await_feed("duplicate")


def assigned(response):
    equal(response.error, 0)
    topics = response.assignment.topics if response.assignment else []
    return {partition for topic in topics for partition in topic.partitions}


def a_consumer_group_moves_a_partition_only_after_its_release(hub):
    client, group, everything = connect(hub), "consumer-rules", set(PARTITIONS)
    old = client.join_consumer(group, "first", instance="pod", assignor="range")
    equal((assigned(old), old.interval), (everything, 3000))
    for fields, error in [({"instance": "pod"}, 111), ({"assignor": "sticky"}, 112), ({"pattern": "("}, 128)]:
        equal(client.join_consumer(group, "refused", **fields).error, error)
    equal([client.join_classic(group).error, client.delete(group)], [23, 68])
    equal(client.heartbeat(group, "unknown", old.epoch).error, 25)

    second = client.join_consumer(group, "second", topics=[], pattern="^ro+st")
    revoking = client.heartbeat(group, "first", old.epoch, everything)
    kept = assigned(revoking)
    equal((len(kept), revoking.epoch), (2, old.epoch))
    equal(assigned(second) | assigned(client.heartbeat(group, "second", second.epoch, [])), set())
    # A client repeats a heartbeat whose response it has lost.
    for _ in range(2):
        current = client.heartbeat(group, "first", old.epoch, kept)
        equal((current.error, current.epoch), (0, second.epoch))
    equal(assigned(client.heartbeat(group, "second", second.epoch, [])), everything - kept)
    equal(client.commit(group, 0, min(everything - kept), member="first", epoch=old.epoch), 113)
    equal(client.commit(group, 0, min(kept), member="first", epoch=current.epoch), 0)
    equal(client.committed(group), {min(kept): 0})

    equal(client.heartbeat(group, "first", -2, instance="pod").error, 0)
    equal(assigned(client.join_consumer(group, "restarted", instance="pod")), kept)
    equal(client.heartbeat(group, "second", second.epoch + 10).error, 110)
    equal(assigned(client.join_consumer("other-pattern", "first", topics=[], pattern="other.*")), set())


def group_ids_and_commits_have_exact_limits(hub):
    hub = hub.create_hub("commits.local")
    client, longest = connect(hub), "é" * 127 + "/"
    hub.send(b"one")
    end = client.beginning() + 1
    for group in ("", longest + "x"):
        equal([client.commit(group, 0), client.delete(group), client.join_classic(group).error], [24] * 3)
        equal([client.join_consumer(group, "first").error, client.call("OffsetFetch", group=group).error], [24] * 2)
    equal(client.commit(longest, end, metadata="m" * 4096), 0)
    for group in (longest, "refused"):
        equal([client.commit(group, end + 1), client.commit(group, 0, metadata="m" * 4097)], [1, 12])
        equal([client.commit(group, 0, partition=1), client.commit(group, 0, topic="other")], [3, 3])
    stored = first_partition(client.call("OffsetFetch", group=longest))
    equal((stored.offset, stored.metadata, client.groups()), (end, "m" * 4096, {longest}))
    unknown = client.call("OffsetFetch", group=longest, topics=[{"name": "other", "partitions": [0]}])
    equal((first_partition(unknown).error, first_partition(unknown).offset), (0, -1))
    equal([client.delete(longest), client.delete(longest)], [0, 69])
    for offset, metadata in [(end - 1, None), (end, "m")]:
        topics = client.select(0, offset=offset, metadata=metadata)
        equal(first_partition(client.call("OffsetCommit1", group="old", member="", topics=topics)).error, 0)
        equal(client.committed("old"), {0: offset})


def one_commit_has_the_longest_metadata_for_the_most_partitions(hub):
    client = connect(hub.create_hub("wide.local", partitions=128))
    partitions = [{"index": index, "offset": 0, "metadata": "m" * 4096} for index in range(128)]
    response = client.call("OffsetCommit", group="wide", member="", topics=[{"name": "wide", "partitions": partitions}])
    equal({partition.error for partition in response.topics[0].partitions}, {0})
    stored = client.call("OffsetFetch", group="wide").topics[0].partitions
    equal([partition.metadata for partition in stored], ["m" * 4096] * 128)


STORIES = [
    a_classic_group_refuses_outdated_members_and_expires_silent_ones,
    consumer_members_join_and_leave_without_missing_an_event,
    classic_members_join_and_leave_without_missing_an_event,
    a_classic_group_owns_each_partition_once_under_all_names,
    kcat_continues_from_the_commits_of_its_group,
    a_consumer_group_moves_a_partition_only_after_its_release,
    group_ids_and_commits_have_exact_limits,
    one_commit_has_the_longest_metadata_for_the_most_partitions,
]
