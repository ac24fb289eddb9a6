"""Continuous backup and point-in-time restore.

Arguments: the `roost` binary, the one that creates the cluster, a folder, the first address, and optionally names of
stories. If the binaries differ, the only story is that of an upgrade.
"""

import contextlib
import copy
import itertools
import os
import random
import re
import shutil
import signal
import sys
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kafka_readers.wire import connect as connect_kafka
from plain.harness import REPOSITORY, TIMEOUT, Hub, background, equal, run_stories, until

sys.path += [str(REPOSITORY / "chaos" / folder) for folder in ("archive", "targets")]
from files import Azurite, Minio  # noqa: E402
from follower import Follower, iso  # noqa: E402
from server import PASSWORD, USER  # noqa: E402

# A node estimates the cluster's time from round trips of at most a second, so it errs by at most half of that.
MAX_CLOCK_ERROR = 0.5
# Allows for rounding, and for a change of the estimate between two measurements.
UNMEASURED_CLOCK_ERROR = 0.01
LOG_ENTRIES_KEPT = 32


def new_hub(cluster, name, *options):
    created = cluster.run("hub", "create", f"{name}.local", "--partitions", 2, *options)
    hub = copy.copy(cluster)
    hub.owner = re.search(r"HostName=\S*iothubowner\S*", created)[0]
    hub.rest("PUT", "/devices/sender", {"deviceId": "sender"})
    return hub


def options_of(hub):
    return ["--connection-string", hub.owner, "--ca", hub.ca, "--via", hub.nodes[0]]


def follow(hub, name, *options, target=None, **more):
    if not target:
        target = hub.folder / name
        target.mkdir()
    log = hub.folder / f"{name}.log"
    return Follower(hub.binary, str(target), log, options_of(hub), ["--interval", "100ms", *options], **more)


def send(hub, body):
    hub.rest("POST", "/devices/sender/messages/events", body, status=204)


def send_many(hub, body, count):
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _: send(hub, body), range(count)))


def separating_time():
    """Returns a time that is after all earlier requests and before all later ones, on every node."""
    at = time.time() + MAX_CLOCK_ERROR
    until("a later time", lambda: time.time() > at + MAX_CLOCK_ERROR)
    return at


def catch_up(follower):
    follower.wait_for(time.time() + MAX_CLOCK_ERROR)


def measure_clock_error(hub, stop):
    """Returns the greatest difference between this machine's clock and any node's time until `stop` is set."""
    error = 0
    while True:
        for number, address in enumerate(hub.nodes, 1):
            metrics = urllib.request.urlopen(f"http://{address}:9600/metrics", timeout=TIMEOUT).read().decode()
            offset = re.search(rf'roost_clock_offset_seconds{{peer="{number}"}} (\S+)', metrics)[1]
            error = max(error, abs(float(offset)))
        if stop.is_set():
            return error + UNMEASURED_CLOCK_ERROR
        stop.wait(1)


def refusal(hub, follower, at):
    out = Path(follower.target).with_suffix(".refused")
    message = hub.run("restore", follower.target, "--at", at, "--out", out, fails=True)
    assert not out.exists()
    return message


def contents(folder):
    return {path: path.read_bytes() for path in Path(folder).rglob("*") if path.is_file()}


@contextlib.contextmanager
def writing(hub):
    """Creates devices and sends events.

    Yields their marks and times, a function that waits for more, and a future of the error of those times.
    """
    writes, stop = [], threading.Event()

    def write():
        for number in itertools.takewhile(lambda _: not stop.wait(0.02), itertools.count()):
            mark, sent = f"mark-{number:06}", time.time()
            if number % 2:
                send(hub, mark)
            else:
                hub.rest("PUT", f"/devices/{mark}", {"deviceId": mark})
            writes.append((mark.encode(), sent, time.time()))

    def wait_for_more(count):
        goal = len(writes) + count
        until("more writes", lambda: len(writes) >= goal or writer.done())

    with ThreadPoolExecutor(2) as pool:
        clock_error = pool.submit(measure_clock_error, hub, stop)
        writer = pool.submit(write)
        try:
            yield writes, wait_for_more, clock_error
        finally:
            stop.set()
        writer.result()


def check_random_times(hub, follower, store=None):
    choice = random.Random(1)
    with writing(hub) as (writes, wait_for_more, clock_error):
        for kills in range(5):
            # The first kills may interrupt the base. The others fall within the restorable range.
            if kills == 2:
                follower.wait_for(0)
            wait_for_more(choice.randrange(1, 10))
            follower.kill()
            follower.start()
        follower.wait_for(time.time())
        if store:
            os.killpg(store.process.pid, signal.SIGSTOP)
            wait_for_more(15)
            # The killed follower's request reaches the store after its successor has started.
            follower.kill()
            follower.start()
            wait_for_more(15)
            os.killpg(store.process.pid, signal.SIGCONT)
        wait_for_more(15)
    follower.compare()
    [(first, _)] = follower.ranges()
    error = clock_error.result()

    def check(at):
        found = set(re.findall(rb"mark-\d{6}", follower.restore(iso(at), "--out", "-")))
        equal({mark for mark, _, acknowledged in writes if acknowledged < at - error} - found, set())
        equal({mark for mark, sent, _ in writes if sent > at + error} & found, set())

    with ThreadPoolExecutor(4) as pool:
        checks = pool.map(check, [choice.uniform(first + 0.001, writes[-1][2]) for _ in range(4)])
        follower.run("backup", "verify", follower.target, *follower.store_options, *follower.key_options)
        list(checks)


def check_pruning(follower):
    [(first, _)] = follower.ranges()
    follower.kill()
    follower.follow_options += ["--base-every", "1s", "--keep", "1s"]
    follower.start()
    # The first pruning may remove only segments that precede the first base.
    until("the pruning of a base", lambda: (ranges := follower.ranges()) and ranges[0][0] > first)
    until("its log line", lambda: "pruned" in follower.log.read_text())
    follower.kill()
    assert follower.ranges()[0][0] > first
    assert b"mark-000001" in follower.restore("latest", "--out", "-")


def an_encrypted_folder_restores_random_times(cluster):
    hub = new_hub(cluster, "folder")
    key = str(hub.folder / "archive.key")
    public = hub.run("backup", "key", key).strip()
    with follow(hub, "folder", "--encrypt-to", public, key_options=["--key", key]) as follower:
        check_random_times(hub, follower)
    assert not any(b"mark-" in content for content in contents(follower.target).values())
    assert "--key" in refusal(hub, follower, "latest")


@contextlib.contextmanager
def serving(kind, hub):
    folder = hub.folder / kind.__name__
    folder.mkdir()
    store = kind(folder, hub.nodes[0], hub.folder)
    try:
        store.begin()
        yield store
    finally:
        store.kill()


def azurite_restores_random_times(cluster):
    hub = new_hub(cluster, "azurite")
    with serving(Azurite, hub) as store:
        secrets = {"ROOST_ARCHIVE_CONNECTION_STRING": store.connection_string()}
        options = ["--ca-certificate", hub.ca]
        with follow(hub, "azurite", target="azure://events/a", store_options=options, environment=secrets) as follower:
            check_random_times(hub, follower, store)
            check_pruning(follower)


def minio_restores_random_times(cluster):
    hub = new_hub(cluster, "minio")
    with serving(Minio, hub) as store:
        secrets = {"ROOST_ARCHIVE_USERNAME": USER, "ROOST_ARCHIVE_PASSWORD": PASSWORD}
        options = ["--ca-certificate", hub.ca, "--service-url", store.endpoint()["serviceUrl"]]
        with follow(hub, "minio", target="s3://events/a", store_options=options, environment=secrets) as follower:
            check_random_times(hub, follower, store)
            check_pruning(follower)


def a_move_and_retention_leave_no_gap(cluster):
    hub = new_hub(cluster, "moved", "--replication", 1, "--nodes", 1)
    hub.run("hub", "set", "retention.partition_size=16MiB", *options_of(hub))
    send(hub, "the oldest event")
    with follow(hub, "moved") as follower:
        follower.wait_for(0)
        early = iso(separating_time())
        send_many(hub, "x" * 250_000, 110)
        hub.run("hub", "move", "moved.local", "--to", 2)
        oldest = ["monitor-events", "--from", "earliest", "--count", 1, *options_of(hub)]
        until("retention", lambda: "the oldest event" not in hub.run(*oldest))
        send(hub, "the newest event")
        follower.compare()
    equal(len(follower.ranges()), 1)
    assert b"the oldest event" in follower.restore(early, "--out", "-")


def a_time_that_cannot_be_restored_is_refused(cluster):
    hub = new_hub(cluster, "gap")
    with follow(hub, "gap") as follower:
        follower.wait_for(0)
        until("a restorable time", lambda: hub.rest("GET", "/admin/backup/slots/archive")["replicatedTime"])
        follower.kill()
        with follow(hub, "mistyped") as mistyped:
            until("a refusal", lambda: "lacks the archive of the slot" in mistyped.log.read_text())
        assert hub.rest("GET", "/admin/backup/slots/archive")["replicatedTime"]
        hub.rest("DELETE", "/admin/backup/slots/archive", status=204)
        with follow(hub, "newer"):
            slots = "/admin/backup/slots"
            until("a newer archive", lambda: any(slot["replicatedTime"] for slot in hub.rest("GET", slots)))
        follower.start()
        until("a refusal of the older archive", lambda: "ends before the slot" in follower.log.read_text())
        follower.kill()
        hub.rest("DELETE", "/admin/backup/slots/archive", status=204)
        send(hub, "unshipped")
        follower.start()
        catch_up(follower)
        send(hub, "shipped")
        catch_up(follower)
    [(first, gap_start), (gap_end, last)] = follower.ranges()
    for at in (first - 1, (gap_start + gap_end) / 2, last + 1):
        assert iso(last)[:19] in refusal(hub, follower, iso(at))
    assert "zone" in refusal(hub, follower, iso(last).removesuffix("Z"))
    assert b"unshipped" in follower.restore("latest", "--out", "-")
    segment = max(Path(follower.target).glob("*/log-*"))
    segment.write_bytes(segment.read_bytes()[:-1])
    assert segment.name in refusal(hub, follower, iso(last))


def a_slot_retains_entries_and_replaced_files_up_to_its_limit(cluster):
    hub, limited = new_hub(cluster, "retained"), new_hub(cluster, "limited")
    limited.run("hub", "set", "backup.max_log_size=1MiB", *options_of(limited))

    def put_file(text):
        (hub.folder / "retained.txt").write_text(text)
        hub.run("files", "put", hub.folder / "retained.txt", "--as", "sender/a.txt", "--force", *options_of(hub))

    with follow(hub, "retained") as follower, follow(limited, "limited") as lost:
        for one in (follower, lost):
            one.wait_for(0)
            one.kill()
        put_file("the replaced file")
        hub.run("consumer-group", "create", "unnoticed", *options_of(hub))
        at = separating_time()
        for _ in range(2 * LOG_ENTRIES_KEPT):
            send(hub, "retained")
        put_file("the current file")
        send_many(limited, "x" * 250_000, 6)
        # This takes three flushes, in which the nodes purge what the other hub's slot does not retain.
        until("a lost slot", lambda: "max_log_size" in str(limited.rest("GET", "/admin/backup/slots/archive")["lost"]))
        for one in (follower, lost):
            one.start()
        end = separating_time()
        for one in (follower, lost):
            one.wait_for(end)
    equal((len(follower.ranges()), len(lost.ranges())), (1, 2))
    restored = follower.attempt("restore", follower.target, "--at", iso(at), "--out", "-")
    assert b"the replaced file" in restored.stdout and b"the current file" not in restored.stdout, restored.stderr
    assert b"may be older than --at" in restored.stderr, restored.stderr


def a_hub_that_is_created_again_has_another_timeline(cluster):
    target = cluster.folder / "timelines"
    for count, body in enumerate(("the first hub", "the second hub"), 1):
        hub = new_hub(cluster, "timelines")
        send(hub, body)
        with follow(hub, "timelines", target=target) as follower:
            until("a base", lambda count=count, follower=follower: len(follower.ranges()) == count)
        cluster.run("hub", "delete", "timelines.local", "--yes")
    first, _ = re.findall(r"timeline ([0-9a-f]{32})", cluster.run("backup", "list", target))
    assert b"the second hub" in follower.restore("latest", "--out", "-")
    assert b"the first hub" in follower.restore("latest", "--timeline", first, "--out", "-")
    assert first in cluster.run("restore", target, "--at", "latest", "--timeline", "0" * 32, "--out", "-", fails=True)


def every_kind_of_restore_goes_back_and_a_trial_changes_nothing(cluster):
    hub = new_hub(cluster, "source")
    source = options_of(hub)

    def set_state(state):
        hub.rest("PATCH", "/twins/sender", {"tags": {"state": state}})
        (hub.folder / "state.txt").write_text(state)
        hub.run("files", "put", hub.folder / "state.txt", "--as", "sender/state.txt", "--force", *source)
        hub.run("consumer-group", "create", state, *source)
        send(hub, state)

    def check_state(*where):
        assert "wanted" in hub.run("twin", "show", "sender", *where)
        equal(hub.run("files", "get", "sender/state.txt", "-", *where), "wanted")
        for listing in (["consumer-group", "list"], ["monitor-events", "--since", "1h"]):
            listed = hub.run(*listing, *where)
            assert "wanted" in listed and "mistaken" not in listed, listed

    endpoint = {"name": "out", "url": "folder://out", "encoding": "JSON", "batchFrequencyInSeconds": 1}
    routes = [{"name": name, "endpointNames": [name]} for name in ("out", "events")]
    hub.rest("PUT", "/admin/routing", {"endpoints": {"objects": [endpoint]}, "routes": routes})
    routed = hub.folder / "routed"
    set_state("initial")
    with follow(hub, "source") as follower:
        follower.wait_for(0)
        set_state("wanted")
        # A setting is archived with the time at which the follower noticed it.
        catch_up(follower)
        at = iso(separating_time())
        set_state("mistaken")
        catch_up(follower)
    until("delivery", lambda: sum(path.read_text().count("\n") for path in routed.rglob("*.json")) == 3)
    before = contents(follower.target), contents(routed)
    assert follower.restore("latest", "--out", "-") == follower.restore("latest", "--out", "-")

    temporary = hub.folder / "temporary"
    temporary.mkdir()
    restore = ["restore", follower.target, "--at", at, "--temp-dir", temporary]
    hub.run(*restore, "--cluster", "--name", "trial.local")
    trial = copy.copy(hub)
    trial.owner = hub.owner.replace("source.local", "trial.local")
    check_state(*options_of(trial))
    send(trial, "sent to the trial")

    hub.run(*restore, "--device", "sender", *source)
    equal(hub.rest("GET", "/twins/sender")["tags"], {"state": "wanted"})

    # A development cluster of one node provides the configuration and the certificates.
    site = hub.folder / "site"
    address = hub.nodes[0].rsplit(".", 1)[0] + ".11"
    hub.run("dev", "--nodes", 1, "--data", site, "--first-address", address, "--until-stdin-closes", stdin="")
    shutil.rmtree(site / "node-1", ignore_errors=True)
    hub.run(*restore, "--config", site / "node-1.toml", "--pause-routes")
    node = [hub.binary, "node", "--config", site / "node-1.toml"]
    with open(site / "restored.log", "w") as log, background(node, stdout=log, stderr=log):
        restored = copy.copy(hub)
        restored.nodes, restored.ca = [address], site / "ca.pem"
        restored.await_ready(0)
        check_state(*options_of(restored))

    assert (contents(follower.target), contents(routed)) == before
    equal(list(temporary.iterdir()), [])


def restart(hub, node):
    hub.kill(node, signal.SIGTERM)
    hub.start(node)
    hub.await_ready(node)


def an_archive_continues_across_the_upgrade(hub):
    """The follower is upgraded first, as the manual says, and continues the earlier release's archive."""
    hub.rest("PUT", "/devices/sender", {"deviceId": "sender"})
    with follow(hub, "upgraded") as earlier:
        earlier.wait_for(0)
        send(hub, "before the upgrade")
        catch_up(earlier)
    hub.binary = hub.next_binary
    with follow(hub, "upgraded", target=earlier.target) as follower:
        catch_up(follower)
        kafka = connect_kafka(hub)
        offset = kafka.beginning()
        equal(kafka.commit("kept", offset), 0)
        restart_all(hub)
        kafka = connect_kafka(hub)
        finish_upgrade(hub)
        equal(kafka.committed("kept"), {0: offset})
        until("a Kafka commit", lambda: kafka.commit("later", 0) == 0)
        hub.run("import", "-", "--keep-generations", stdin='{"id": "imported", "generationId": "7"}')
        send(hub, "after the upgrade")
        follower.compare()
    equal(len(follower.ranges()), 1)


def restart_all(hub):
    for node in range(len(hub.nodes)):
        restart(hub, node)
        send(hub, f"after node {node}")


def finish_upgrade(hub):
    hub.run("cluster", "status", "--wait")
    hub.run("cluster", "upgrade")


def main():
    binary, released, folder, first_address, *chosen = sys.argv[1:]
    os.environ["ROOST_SESSIONS__RETENTION_INTERVAL"] = "1s"
    for key, value in {"FLUSH_INTERVAL": "2s", "SNAPSHOT_AFTER": 8, "LOG_ENTRIES_KEPT": LOG_ENTRIES_KEPT}.items():
        os.environ[f"ROOST_CLUSTER__RAFT__{key}"] = str(value)
    stories = [
        azurite_restores_random_times,
        a_slot_retains_entries_and_replaced_files_up_to_its_limit,
        every_kind_of_restore_goes_back_and_a_trial_changes_nothing,
        a_move_and_retention_leave_no_gap,
        an_encrypted_folder_restores_random_times,
        a_time_that_cannot_be_restored_is_refused,
        a_hub_that_is_created_again_has_another_timeline,
    ]
    if {"all", "minio"} & set(os.environ.get("ROOST_TARGETS", "").split(",")):
        stories.append(minio_restores_random_times)
    with contextlib.closing(Hub(released, folder, first_address)) as hub:
        if released == binary:
            hub.run("cluster", "key")
        else:
            hub.next_binary = binary
            stories = [an_archive_continues_across_the_upgrade]
        run_stories(hub, stories, [], chosen)


if __name__ == "__main__":
    main()
