"""A standby site: following, failovers, restarts and bad input.

Arguments: the `roost` binary, a folder, the first address, and optionally names of stories. Every story begins and
ends with the primary at `home`, and a standby that follows it.
"""

import contextlib
import copy
import http.client
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import sys
import time
import urllib.request
from datetime import datetime

from dev_cluster import token
from forwarder import Forwarder
from kafka_readers.transitions import GroupAcrossFailover, check_standby_closes_connections
from plain.harness import TIMEOUT, equal, run_stories, until
from point_in_time import MAX_CLOCK_ERROR, catch_up, follow, options_of, send, send_many
from raw_client import RawClient
from standby.backups import (
    check_backup_of_a_demoted_site,
    check_backups_during_a_cut,
    check_deleted_slot_is_lost,
    check_latest_avoids_a_superseded_site,
    slot_gauge,
)
from standby.data import (
    KEY,
    OLDEST,
    PARTITIONS,
    Webhook,
    bodies,
    change,
    contents,
    events,
    fill,
    kept_session,
    plain_client,
    routed,
    writing,
)
from standby.links import check_primary_probe, linked_hub_only_at_home
from standby.lost_changes import LostChanges
from standby.many_events import copy_after_a_forced_failover, copy_with_an_interruption
from standby.readiness import (
    a_certificate_that_the_sites_would_refuse_is_reported,
    a_standby_without_room_is_ready_only_while_it_has_nothing_to_store,
)
from standby.sites import HUB, two_sites
from standby.uploads import (
    begin_overwrites,
    check_lost_block_is_not_substituted,
    check_uploads_after_a_restore,
    uploads_continue_after_planned_failovers,
)

# isort: split
# Importing `point_in_time` has added this module's folder to the path.
from follower import COUNTERS, read_backup, uncompressed

WRONG_KEY = "A" * 43 + "="
WILL = "a failover publishes no will"
SERVER_UNAVAILABLE = 3
SASL_SYS_TEMP = 4


def backup_of(site):
    done = subprocess.run([site.binary, "backup", "-", *options_of(site)], capture_output=True, timeout=TIMEOUT)
    assert done.returncode == 0, done.stderr.decode()
    return done.stdout


def check_same_rows(pair):
    """Compares backups of both sites. Routes and sessions still write for a while after the last request."""
    differences = []

    def are_equal():
        ours, theirs = read_backup(backup_of(pair.primary)), read_backup(backup_of(pair.standby))
        # The counters have the position and time of each site's own log.
        rows = [row for partition in PARTITIONS for row in ours[partition].items() ^ theirs[partition].items()]
        differences[:] = sorted({key for key, _ in rows if key != COUNTERS})
        return not differences

    try:
        until("the same rows at both sites", are_equal)
    except AssertionError as error:
        error.add_note(f"{len(differences)} rows differ, as (table, key): {differences[:10]}")
        raise


def check_refuses_clients(site, is_name_shared=False):
    """SDKs give up after being told that a device or its key is wrong, so that must never be the answer."""
    tls, node = ssl.create_default_context(cafile=site.ca), site.nodes[1]

    def connect(port):
        return RawClient(tls, node, node, port, sni=HUB)

    for device, key in [("sender", KEY), ("sender", WRONG_KEY), ("unknown", KEY)]:
        password = token(f"{HUB}/devices/{device}", key)
        equal(connect(8883).connack(device, f"{HUB}/{device}", password), SERVER_UNAVAILABLE)
        assert sasl_outcome(connect(5671), device, password) in (SASL_SYS_TEMP, "dropped")
        equal(connect(5671).csharp_token_status(password), 403)
        path = f"/devices/{device}/messages/events"
        check_unavailable(*site.request("POST", path, "refused", headers={"Authorization": password}))
    # Clients of other hubs may dial the first hub's name, so only a token can show which hub is meant.
    if not is_name_shared:
        started = time.monotonic()
        equal(connect(5671).anonymous_sasl(HUB), b"")
        assert time.monotonic() - started >= 2, "a client without backoff must be slowed down"
    for password in (site.passwords["app"], "wrong"):
        equal(connect(8883).connack("kept", f"app@{HUB}", password), SERVER_UNAVAILABLE)
    check_standby_closes_connections(site)
    for path in ("/twins/stored", "/twins/unknown", "/messages/events/partitions/0?from=earliest"):
        check_unavailable(*site.request("GET", path))
    check_unavailable(*site.request("PUT", "/devices/refused", {"deviceId": "refused"}))
    check_unavailable(*site.request("PATCH", "/admin/hub", {"limits": {"max_dead_letters": 1}}))


def sasl_outcome(client, user, password):
    try:
        return client.sasl_code(user, password)
    # The client asserts that it has not reached the end of the stream.
    except (AssertionError, ConnectionError, ssl.SSLError):
        return "dropped"


def check_unavailable(status, text):
    assert status == 503 and "503001" in text and "the primary site" in text, f"{status} {text}"


def lag_metric(site):
    metrics = urllib.request.urlopen(f"http://{site.nodes[0]}:9600/metrics", timeout=TIMEOUT).read().decode()
    found = re.search(rf'^roost_standby_lag_seconds{{[^}}]*hub="{HUB}"[^}}]*}} (\S+)', metrics, re.MULTILINE)
    return float(found[1]) if found else 0


def listed_states(site, *command):
    return dict(re.findall(r"^ *(\w+\.local) {2,}([a-z]+)", site.run(*command), re.MULTILINE))


def roles(pair):
    """Returns what a refused command must not change."""
    statuses = [site.status() for site in (pair.home, pair.away)]
    peers = [{name: status["peer"][name] for name in ("cluster", "addresses")} for status in statuses]
    return [(status["role"], status["epoch"]) for status in statuses], peers


def a_standby_follows_every_change_and_refuses_clients(pair):
    primary, standby = pair.primary, pair.standby
    change(primary, "followed")
    pair.catch_up()
    check_same_rows(pair)
    equal(standby.rest("GET", "/admin/hub")["limits"], primary.rest("GET", "/admin/hub")["limits"])
    check_refuses_clients(standby)
    check_primary_probe(pair)

    print("only the primary delivers")
    pair.webhook.wait_for(["followed"])
    until("a routed file", lambda: "followed" in routed(primary))
    equal((pair.webhook.received.count("followed"), routed(standby)), (1, set()))

    print("a backup of the standby is complete")
    standby.as_owner("backup", standby.folder / "standby.backup")
    standby.run("backup", "verify", standby.folder / "standby.backup")

    print("both sites are healthy, and know each other")
    for site, role, other in [(primary, "primary", "standby"), (standby, "standby", "primary")]:
        status = json.loads(site.run("standby", "status", HUB, "--json"))
        equal((status["role"], status["peer"]["role"]), (role, other))
        assert status["lagMilliseconds"] is not None, status
        site.run("cluster", "status", "--wait")
        site.run("cluster", "verify", "--hub", HUB)
    assert "standby" in standby.run("cluster", "status", "--hub", HUB)
    equal(listed_states(primary, "hub", "list"), {HUB: "serves"})
    for command in (["hub", "list"], ["cluster", "status"]):
        equal(listed_states(standby, *command), {HUB: "standby", "spare.local": "serves"})

    print("without the link, the primary goes on and the lag grows")
    with pair.link_cut():
        send(primary, "during the cut")
        until("a lag of two seconds", lambda: lag_metric(standby) > 2)
        check_backups_during_a_cut(pair)
        standby.run("standby", "status", HUB, "--max-lag", "1s", fails=True)
    pair.catch_up()
    assert b"during the cut" in uncompressed(backup_of(standby))
    equal(lag_metric(primary), 0)


def read_as_owner(connection, site, path):
    key = site.owner.split("SharedAccessKey=")[1]
    connection.request("GET", path, headers={"Authorization": token(HUB, key, "iothubowner"), "Host": HUB})
    with connection.getresponse() as response:
        assert (response.status, response.will_close) == (200, False), response.read()
        response.read()


def idle_connection(site, path):
    trust = ssl.create_default_context(cafile=site.ca)
    connection = http.client.HTTPSConnection(site.nodes[0], context=trust, timeout=TIMEOUT)
    read_as_owner(connection, site, path)
    return connection


def check_planned_failover(pair, state):
    old, new = pair.primary, pair.standby
    change(old, state)
    with contextlib.closing(plain_client(old)) as publisher:
        publisher.publish("news/today", state)
    before, epoch = contents(old), old.status()["epoch"]
    connected = plain_client(old, client_id="connected", will=("news/will", WILL, 1, False))

    idle, admin = idle_connection(old, "/twins/stored"), idle_connection(old, "/admin/backup/slots")

    # The new primary inherits what the route has not delivered.
    pair.webhook.is_available = False
    with writing(pair, state) as (acknowledged, wait_for_more):
        earlier = [events(old, partition) for partition in PARTITIONS]
        group = GroupAcrossFailover(old, state)
        pair.fail_over()
        wait_for_more()
    group.check(new, is_planned=True)
    pair.webhook.is_available = True
    connected.closed()
    with contextlib.closing(idle), contextlib.closing(admin):
        equal(idle.sock.recv(1), b"")
        read_as_owner(admin, old, "/admin/backup/slots")

    equal(contents(new), before)
    equal(set(acknowledged) - bodies(new), set())
    for partition, kept in zip(PARTITIONS, earlier, strict=True):
        found = events(new, partition)
        equal(found[: len(kept)], kept)
        equal([event["sequenceNumber"] for event in found], list(range(len(found))))
    with contextlib.closing(kept_session(new)) as resumed:
        assert resumed.present
        resumed.publish("news/today", f"after {state}")
        # The last message of an earlier connection may be delivered again.
        received = list(iter(lambda: resumed.next().payload.decode(), f"after {state}"))
        assert state in received and WILL not in received, received

    pair.webhook.wait_for(acknowledged)
    equal(pair.webhook.received.count(OLDEST), 1)
    equal([body for body in dict.fromkeys(pair.webhook.received) if body in acknowledged], list(acknowledged))
    until("the routed files", lambda: set(acknowledged) <= routed(old) | routed(new))

    check_refuses_clients(old, is_name_shared=old is pair.home)
    pair.catch_up()
    equal(roles(pair)[0], [("primary" if site is new else "standby", epoch + 1) for site in (pair.home, pair.away)])
    check_same_rows(pair)


def planned_failovers_there_and_back_keep_everything(pair):
    with linked_hub_only_at_home(pair) as check_away:
        check_planned_failover(pair, "there")
        check_away()
        check_planned_failover(pair, "back")


def a_continuous_backup_reports_its_gap_and_goes_on(pair):
    both_cas = pair.home.folder / "both-cas.pem"
    both_cas.write_bytes(b"".join((site.folder / "ca.pem").read_bytes() for site in (pair.home, pair.away)))
    with contextlib.closing(Forwarder(("127.0.0.1", 0), (pair.primary.nodes[0], 443))) as name:
        named = copy.copy(pair.home)
        named.nodes, named.ca = [f"localhost:{name.port}"], str(both_cas)
        with follow(named, "archive") as follower:
            follower.wait_for(0)
            for count, body in enumerate(("archived away", "archived at home"), 1):
                pair.catch_up()
                pair.fail_over()
                name.point_to((pair.primary.nodes[0], 443))
                send(pair.primary, body)
                catch_up(follower)
                assert follower.log.read_text().count("gap") >= count, follower.log.read_text()
                assert body.encode() in follower.restore("latest", "--out", "-")
    pair.primary.as_owner("backup", "slot", "delete", "archive")


def both_sites_restart_node_by_node_while_following(pair):
    for site in (pair.standby, pair.primary):
        for node in range(len(site.nodes)):
            site.kill(node, signal.SIGTERM)
            other = (node + 1) % len(site.nodes)
            pair.primary.rest("POST", "/devices/sender/messages/events", f"without {site.nodes[node]}", other, 204)
            site.start(node)
            site.await_ready(node)
    pair.catch_up()
    check_same_rows(pair)


def the_keys_of_the_sites_policy_are_replaced_only_one_at_a_time(pair):
    home, path = pair.home, "/admin/policies/standby"
    before = home.rest("GET", path)
    assert "standby remove" in home.as_owner("policy", "delete", "standby", "--yes", fails=True)
    home.rest("PUT", path, {"rights": "RegistryRead"}, status=400)
    home.rest("PUT", path, {"rights": before["rights"], "primaryKey": KEY, "secondaryKey": WRONG_KEY}, status=400)
    equal(home.rest("GET", path), before)

    excluded = home.command("hub", "set", "access.service_policies=iothubowner", "--force", *options_of(home))
    home.as_owner("hub", "set", "access.service_policies=default")
    assert excluded.returncode == 0 and "a failover would not work" in excluded.stderr, excluded
    pair.catch_up()

    def regenerate(key, status=200):
        home.rest("POST", f"{path}/keys/{key}/regenerate", status=status)

    print("the second key waits for the standby to copy the first")
    with pair.link_cut(home):
        regenerate("primary")
        regenerate("secondary", 409)
    for key in ("secondary", "primary", "secondary"):
        regenerate(key)
    pair.catch_up()

    print("a key can be revoked while the standby is unreachable")
    with pair.link_cut():
        regenerate("primary")
    pair.catch_up()


def a_refused_command_changes_neither_site(pair):
    home, away = pair.home, pair.away
    before = roles(pair)
    assert "--discard" in away.create_standby(home, fails=True)
    assert "--yes" in away.create_standby(home, "--discard", fails=True)
    assert "another site" in away.run("hub", "delete", HUB, stdin="", fails=True)
    assert "certificate" in away.create_standby(home, "--discard", ca=away.ca, fails=True)
    assert re.search("cluster|device", home.create_standby(home, "--discard", fails=True))
    # This would replace the primary with a copy of its standby.
    assert "primary" in home.create_standby(away, "--discard", fails=True)
    assert "primary" in away.run("standby", "remove", HUB, fails=True)
    assert "--yes" in away.run("standby", "promote", HUB, "--force", stdin="", fails=True)
    away.run("standby", "promote", "unknown.local", fails=True)
    for options in ([], ["--force", "--yes"]):
        assert "already the primary" in home.run("standby", "promote", HUB, *options)
    assert "is the standby" in away.as_owner("standby", "demote", "--yes", fails=True)
    question = home.as_owner("standby", "demote", stdin="", fails=True)
    assert "--yes" in question and "not promoted by force" in question, question
    with pair.link_cut():
        assert "does not answer" in away.run("standby", "promote", HUB, fails=True)
    send(home, "after the refusals")
    pair.catch_up()
    equal(roles(pair), before)

    print("the status names an endpoint that the standby cannot reach")
    routing = home.rest("GET", "/admin/routing")
    # A port that is bound, but does not listen, refuses connections.
    with socket.socket() as closed:
        closed.bind((home.nodes[0], 0))
        broken = copy.deepcopy(routing)
        broken["endpoints"]["http"].append({"name": "closed", "url": "http://{}:{}/".format(*closed.getsockname())})
        broken["routes"].append({"name": "closed", "endpointNames": ["closed"], "condition": "never = 'true'"})
        home.rest("PUT", "/admin/routing", broken)
        away.wait_for_status("a warning", lambda status: "endpoint closed" in str(status["warnings"]))
        away.run("standby", "status", HUB, fails=True)
        home.rest("PUT", "/admin/routing", routing)


def a_standby_whose_slot_is_lost_needs_a_new_copy(pair):
    home, away = pair.home, pair.away
    before = roles(pair)
    home.as_owner("hub", "set", "backup.max_log_size=1MiB")
    with pair.link_cut():
        send_many(home, "x" * 250_000, 6)
        until("a lost slot", lambda: home.rest("GET", "/admin/backup/slots/standby-site")["lost"])
    assert "--discard" in away.run("standby", "promote", HUB, fails=True)
    send(home, "after the lost slot")
    equal(roles(pair), before)
    home.as_owner("hub", "set", "backup.max_log_size=default")
    check_deleted_slot_is_lost(pair)
    away.create_standby(home, "--discard", "--yes")
    pair.catch_up()
    check_same_rows(pair)
    until("the gauge", lambda: slot_gauge(home, "lost") == 0)


def a_forced_failover_keeps_what_it_promises_and_the_old_primary_keeps_the_rest(pair):
    home, away = pair.home, pair.away
    lost = LostChanges(pair)
    overwrites = begin_overwrites(pair)
    with contextlib.ExitStack() as cut:
        with writing(pair, "forced") as (acknowledged, wait_for_more):
            certain = set(acknowledged)
            group = GroupAcrossFailover(home, "forced")
            pair.catch_up()
            cut.enter_context(pair.link_cut())
            wait_for_more()
        send(home, "never shipped")
        group.commit_ends()
        lost.make()
        for upload in overwrites:
            upload.stage(a=b"lost ")
        printed = pair.fail_over("--force", "--yes")
        assert f"demote --via {home.via}" in printed and "is demoted once" in printed, printed
        question = away.as_owner("standby", "demote", stdin="", fails=True)
        for part in (f"{away.nodes[0]}:443", f"epoch {away.status()['epoch']}", "was promoted by force"):
            assert part in question, question
        replicated_time = re.search(r"replicated time: ([^,\s]+)", printed)[1]
        replicated = datetime.fromisoformat(replicated_time).timestamp()
        promised = {body for body, at in acknowledged.items() if at < replicated - MAX_CLOCK_ERROR}
        found = bodies(away)
        assert certain <= promised <= found and "never shipped" not in found, (printed, promised - found)
        send(away, "after the forced failover")
        lost.check_new_primary()
        group.check(away, is_planned=False)
        for upload in overwrites:
            check_lost_block_is_not_substituted(upload)
        equal(home.status()["role"], "primary")
        check_latest_avoids_a_superseded_site(away, home)

    print("the old primary stops once the sites reach each other")
    home.wait_for_status("the demotion", lambda status: status["role"] == "demoted")
    check_refuses_clients(home)
    lost.check_audit_log(replicated_time)
    equal(listed_states(home, "hub", "list"), {HUB: "demoted"})
    assert "--yes" in home.create_standby(away, "--discard", fails=True)
    assert b"never shipped" in uncompressed(backup_of(home))
    check_backup_of_a_demoted_site(home)
    assert "--discard" in home.run("standby", "promote", HUB, fails=True)
    assert "--discard" in home.create_standby(away, fails=True)

    print("a new copy replaces it in place, and it can be the primary again")
    home.create_standby(away, "--discard", "--yes")
    send(away, "after the new copy")
    pair.catch_up()
    check_same_rows(pair)
    pair.fail_over()
    expected = {"after the forced failover", "after the new copy", *promised}
    equal(bodies(home) & {"never shipped", *expected}, expected)
    pair.catch_up()
    for site in (home, away):
        site.run("cluster", "verify", "--hub", HUB)


def a_copy_of_many_events_continues_and_reuses_what_both_sites_share(pair):
    for make_copy in (copy_with_an_interruption, copy_after_a_forced_failover):
        make_copy(pair)
        pair.catch_up()
        check_same_rows(pair)
        pair.standby.run("cluster", "status", "--wait")
        pair.standby.run("cluster", "verify", "--hub", HUB)
    pair.fail_over()


def create(pair):
    home, away = pair.home, pair.away
    pair.webhook = Webhook(home.nodes[0])
    fill(home, pair.webhook)
    check_uploads_after_a_restore(pair)
    assert "certificate" in away.create_standby(home, ca=away.ca, fails=True)
    assert "cluster" in home.create_standby(home, fails=True)
    equal((home.status()["peer"], home.rest("GET", "/admin/backup/slots")), (None, []))
    assert HUB not in away.run("hub", "list")
    assert "no standby" in home.run("standby", "promote", HUB, fails=True)
    away.create_standby(home)
    pair.catch_up()


def main():
    binary, folder, first_address, *chosen = sys.argv[1:]
    # A node notices at a flush that a slot retains too much.
    os.environ["ROOST_CLUSTER__RAFT__FLUSH_INTERVAL"] = "1s"
    stories = [
        a_standby_follows_every_change_and_refuses_clients,
        planned_failovers_there_and_back_keep_everything,
        uploads_continue_after_planned_failovers,
        a_continuous_backup_reports_its_gap_and_goes_on,
        the_keys_of_the_sites_policy_are_replaced_only_one_at_a_time,
        a_refused_command_changes_neither_site,
        a_certificate_that_the_sites_would_refuse_is_reported,
        a_standby_without_room_is_ready_only_while_it_has_nothing_to_store,
        both_sites_restart_node_by_node_while_following,
        a_standby_whose_slot_is_lost_needs_a_new_copy,
        a_forced_failover_keeps_what_it_promises_and_the_old_primary_keeps_the_rest,
        a_copy_of_many_events_continues_and_reuses_what_both_sites_share,
    ]
    with two_sites(binary, folder, first_address) as pair:
        create(pair)
        run_stories(pair, [], stories, chosen)


if __name__ == "__main__":
    main()
