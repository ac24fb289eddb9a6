"""The routes, commands, lag and settings."""

import json
import urllib.parse

from kafka_readers.fixture import GROUPS, TOPIC
from kafka_readers.wire import PORT, connect
from plain.harness import equal, until


def error_code(hub, *request):
    return json.loads(hub.request(*request)[1])["errorCode"]


def kcat_reads_the_printed_configuration(hub):
    equal(hub.rest("GET", "/messages/events")["kafka"], {"port": PORT, "topic": TOPIC})
    hub.send(b"configured")
    config = hub.folder / "kafka.conf"
    config.write_text(hub.run("kafka", "config"))
    assert "SharedAccessKeyName=service;" in config.read_text()
    assert b"configured" in hub.kcat("-Ce", "-t", TOPIC, config=config).splitlines()
    password = hub.policy("analytics", "reader")
    assert f'password="{password}";' in hub.run("kafka", "config", "analytics", "--format", "java")
    for policy in ("unknown", "device"):
        assert policy in hub.run("kafka", "config", policy, fails=True)


def a_group_is_shown_and_only_without_members_reset_or_deleted(hub):
    hub, name = hub.create_hub("commands.local"), "Team/billing %2F?"
    client, path = connect(hub), f"{GROUPS}/{urllib.parse.quote(name, safe='')}"
    for _ in range(3):
        hub.send(b"event")
    equal(
        [hub.rest("GET", GROUPS), error_code(hub, "GET", path), error_code(hub, "DELETE", path)], [[], 404000, 404000]
    )
    begin = client.beginning()
    equal(client.commit(name, begin + 1, member="first", epoch=client.join_consumer(name, "first").epoch), 0)
    [listed], shown = hub.rest("GET", GROUPS), hub.rest("GET", path)
    equal(listed, {"name": name, "state": "Stable", "protocol": "consumer", "memberCount": 1, "expiryTime": None})
    equal([(each["clientId"], each["partitions"]) for each in shown["members"]], [("wire", [0])])
    equal([shown["partitions"][0][field] for field in ("owner", "offset", "unreadEvents")], ["first", begin + 1, 2])
    equal(json.loads(hub.as_owner("kafka", "group", "list", "--json")), [listed])
    assert name in hub.as_owner("kafka", "group", "list")
    equal(hub.as_owner("kafka", "group", "show", name).splitlines()[-1].split()[:3], ["0", str(begin + 1), "2"])
    equal(error_code(hub, "GET", path.replace("Team", "team")), 404000)
    equal(hub.rest("GET", "/messages/events")["consumerGroups"], ["$Default"])

    equal([error_code(hub, "DELETE", path), error_code(hub, "POST", f"{path}/reset", {"to": "latest"})], [409000] * 2)
    assert "member" in hub.as_owner("kafka", "group", "delete", name, "--yes", fails=True)
    equal(client.heartbeat(name, "first", -1).error, 0)
    assert hub.rest("GET", path)["expiryTime"]
    for body in ({}, {"to": "soon"}, {"to": 1}):
        hub.rest("POST", f"{path}/reset", body, status=400)
    equal((error_code(hub, "GET", f"{GROUPS}/{'x' * 256}"), client.committed(name)), (400004, {0: begin + 1}))
    last_time = hub.rest("GET", "/messages/events")["partitions"][0]["lastEnqueuedTimeUtc"]
    for position, skipped in [("latest", 3), ("earliest", 0), (last_time, 2), ("2099-01-01", 3), ("1h", 0)]:
        hub.as_owner("kafka", "group", "reset", name, "--to", position, "--yes")
        equal((position, client.committed(name)), (position, {0: begin + skipped}))
    hub.as_owner("kafka", "group", "delete", name, "--yes")
    equal((hub.rest("GET", GROUPS), client.committed(name)), ([], {}))
    until("the audit record", lambda: "delete Kafka group" in hub.as_owner("events", "--category", "Administrative"))


def lag_follows_commits_until_the_group_is_deleted(hub):
    hub, name = hub.create_hub("lag.local"), 'say"when'
    client = connect(hub)

    def gauge():
        return hub.metric("roost_consumer_lag_events", 'hub="lag.local"', r'group="kafka:say\"when"')

    for _ in range(5):
        hub.send(b"event")
    for read in (1, 3):
        equal(client.commit(name, client.beginning() + read), 0)
        until("the gauge", lambda read=read: gauge() == 5 - read)
    _, lag = hub.rest("GET", "/messages/events/lag")["consumerGroups"]
    equal((lag["name"], lag["events"], lag["ageSeconds"] > 0), (f"kafka:{name}", 2, True))
    assert [f"kafka:{name}", "2"] in [row.split()[:2] for row in hub.as_owner("lag").splitlines()]
    equal(client.delete(name), 0)
    until("the gauge's removal", lambda: gauge() == 0)
    hub.as_owner("lag", f"kafka:{name}", fails=True)


def settings_and_their_ceilings_limit_groups_and_members(cluster):
    hub = cluster.create_hub("limits.local", partitions=4)
    client = connect(hub)
    for setting in ("max_groups=10001", "max_group_members=0", "max_group_members=1025"):
        assert setting.split("=")[0] in hub.as_owner("hub", "set", f"kafka.{setting}", fails=True)
    equal(hub.rest("GET", "/admin/hub")["kafka"], {"max_groups": 1000, "max_group_members": 256})
    hub.as_owner("hub", "set", "kafka.max_groups=2")
    cluster.run("hub", "ceiling", "limits.local", "kafka.max_groups=3", "kafka.max_group_members=1")
    for setting in ("kafka.max_groups=4", "kafka.max_group_members=2"):
        assert "ceiling" in hub.as_owner("hub", "set", setting, fails=True)
    equal(hub.rest("GET", "/admin/hub")["kafka"], {"max_groups": 2, "max_group_members": 1})

    # Each of these groups has another coordinator.
    equal([client.join_consumer("a", member).error for member in ("first", "second", "first")], [0, 81, 0])
    equal([client.join_classic("c").error for _ in range(2)], [0, 81])
    equal([client.commit("d", 0), client.join_consumer("d", "first").error, client.join_classic("d").error], [30] * 3)
    equal((error_code(hub, "POST", f"{GROUPS}/d/reset", {"to": "latest"}), client.groups()), (403002, {"a", "c"}))
    hub.await_feed("kafka.max_groups")
    hub.as_owner("hub", "set", "kafka.max_groups=3")
    equal([client.commit("d", 0), client.commit("e", 0), client.delete("d"), client.commit("e", 0)], [0, 30, 0, 0])


STORIES = [
    lag_follows_commits_until_the_group_is_deleted,
    settings_and_their_ceilings_limit_groups_and_members,
    a_group_is_shown_and_only_without_members_reset_or_deleted,
    kcat_reads_the_printed_configuration,
]
