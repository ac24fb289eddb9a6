"""An archive in an unreliable store, with temporary keys, damaged bases and a changing retention period.

Arguments: the `roost` binary, a folder, the first address, and optionally names of stories.
"""

import base64
import contextlib
import copy
import json
import os
import random
import shutil
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path

from dev_cluster import token
from plain.harness import Hub, equal, run_stories, until
from point_in_time import catch_up, follow, new_hub, options_of, send, serving

# isort: split
from files import Azurite, Minio
from follower import read_backup, uncompressed
from proxy import Faults, proxy
from server import PASSWORD, USER

SEGMENTS_IN_A_DAY = 17_280
# An event that fills no pack is stored in the base itself, and not in a range.
FULL_PACK = "." * (32 << 10)
LONG_TIMEOUT = 600


def replace(path, text):
    path.with_suffix(".new").write_text(text)
    path.with_suffix(".new").replace(path)


def temporary_s3_key(store, url, path):
    """Writes a new key to `path`. Returns the command's options, and a part of each request that uses the key."""
    import urllib3
    from minio.credentials import AssumeRoleProvider

    pool = urllib3.PoolManager(ca_certs=store.ca)
    service = store.endpoint()["serviceUrl"]
    login = {"access_key": USER, "secret_key": PASSWORD, "region": "us-east-1"}
    key = AssumeRoleProvider(sts_endpoint=service, http_client=pool, **login).retrieve()
    fields = {"access_key_id": key.access_key, "secret_access_key": key.secret_key, "session_token": key.session_token}
    replace(path, "[default]\n" + "".join(f"aws_{name} = {value}\n" for name, value in fields.items()))
    return ["--service-url", url, "--credentials", str(path)], key.access_key


def temporary_sas(store, url, path):
    """Like `temporary_s3_key`."""
    from azure.storage.blob import generate_container_sas

    year = datetime.now(UTC).year + (3 if path.exists() else 2)
    expiry = datetime(year, 1, 1, tzinfo=UTC)
    key = base64.b64encode(PASSWORD.encode()).decode()
    sas = generate_container_sas(USER, "events", account_key=key, permission="racwdl", expiry=expiry)
    replace(path, f"BlobEndpoint={url}/{USER};SharedAccessSignature={sas}\n")
    return ["--endpoint-connection-string", f"@{path}"], f"se={year}-"


def check_unreliable_store(cluster, kind, target, issue_key):
    name = kind.__name__.lower()
    hub = new_hub(cluster, name)
    # With these limits, a part has 8 MiB. The file does not compress, so the base has two.
    limits = ["files.max_total_size=1GiB", "files.max_file_size=1GiB", "retention.partition_size=1GiB"]
    hub.run("hub", "set", *limits, "--yes", *options_of(hub))
    content = hub.folder / f"{name}.bin"
    content.write_bytes(random.Random(1).randbytes(9 << 20))
    hub.run("files", "put", content, "--as", "sender/large.bin", *options_of(hub))
    planned = {"list": ["503", "cut"], "part": ["500"], "complete": ["503", "lost"], "PUT": ["lost"]}
    faults = Faults(1, planned | ({"start": ["503", "lost"]} if kind is Minio else {}))
    key_file = hub.folder / f"{name}.key"
    with serving(kind, hub) as store, proxy(store.host, store.port, store.ca, faults) as url:
        options, first_key = issue_key(store, url, key_file)
        with follow(hub, name, target=target, store_options=options) as follower:
            until("a base", lambda: "stored base" in follower.log.read_text(), timeout=LONG_TIMEOUT)
            equal([fault for rest in faults.planned.values() for fault in rest], [])

            print("the key is renewed between two attempts of a request")
            faults.planned["PUT"] = ["503"] * 7
            send(hub, "before the renewal")
            until("a failed attempt", lambda: len(faults.planned["PUT"]) < 7)
            _, second_key = issue_key(store, url, key_file)
            until("the new key", lambda: any(one.method == "PUT" and second_key in str(one) for one in faults.requests))
            faults.planned["PUT"] = []
            puts = [one for one in faults.requests if one.method == "PUT"]
            old, new = ({one.path.split("?")[0] for one in puts if key in str(one)} for key in (first_key, second_key))
            assert old & new, "no retry has used the new key"
            faults.is_refused = lambda request: first_key in str(request)
            for number in range(30):
                send(hub, f"event {number}")
                count = len(faults.requests)
                until("another request", lambda count=count: len(faults.requests) > count)
            faults.planned["GET"] = ["cut", "dropped", "cut"]
            follower.compare()
            assert "is whole" in follower.run("backup", "verify", target, *options).decode()
            log = follower.log.read_text()
            assert log.count("taking base") == 1 and "cannot write" not in log, log
            check_refused_deletes(follower, faults)


def check_refused_deletes(follower, faults):
    follower.kill()
    faults.is_refused = lambda request: request.kind() == "delete"
    follower.follow_options += ["--base-every", "1s"]
    follower.start()
    until("a second base", lambda: follower.log.read_text().count("stored base") >= 2, timeout=LONG_TIMEOUT)
    follower.kill()
    follower.follow_options[-2:] = ["--keep", "1s", "--prune-now"]
    faults.requests.clear()
    follower.start()
    until("refused deletes", lambda: follower.log.read_text().count("cannot delete") >= 3, timeout=LONG_TIMEOUT)
    first_reads = [one for one in faults.requests if "/base-" in one.path and "bytes=0-" in one.headers]
    downloads = Counter(one.path.split("?")[0] for one in first_reads if not one.fault)
    equal(set(downloads.values()), {1})
    faults.is_refused = lambda _: False
    until("pruning", lambda: " pruned " in follower.log.read_text(), timeout=LONG_TIMEOUT)
    follower.kill()
    assert b"event 29" in follower.restore("latest", "--out", "-")


def azurite_may_fail_one_request_in_twenty(cluster):
    check_unreliable_store(cluster, Azurite, "azure://events/a", temporary_sas)


def minio_may_fail_one_request_in_twenty(cluster):
    check_unreliable_store(cluster, Minio, "s3://events/a", temporary_s3_key)


def bases_of(follower):
    return sorted(Path(follower.target).glob("*/base-*"))


def a_restore_falls_back_on_an_older_base(cluster):
    hub = new_hub(cluster, "damaged")
    content = hub.folder / "damaged.bin"
    content.write_bytes(random.Random(1).randbytes(600_000))
    hub.run("files", "put", content, "--as", "sender/a.bin", *options_of(hub))
    key = str(hub.folder / "damaged.key")
    public = hub.run("backup", "key", key).strip()
    with follow(hub, "damaged", "--base-every", "1s", "--encrypt-to", public, key_options=["--key", key]) as follower:
        until("three bases", lambda: len(bases_of(follower)) >= 3)
        follower.kill()
        follower.follow_options[-4:-2] = []
        follower.start()
        hub.rest("PATCH", "/twins/sender", {"tags": {"state": "wanted"}})
        catch_up(follower)
    restore = ["restore", follower.target, "--at", "latest", "--key", key]
    intact = follower.attempt(*restore, "--out", "-")
    assert b"warning" not in intact.stderr, intact.stderr

    *_, older, newest = bases_of(follower)
    original = newest.read_bytes()
    # The header of the encryption, the body after the rows, the footer and the format.
    for position in (30, len(original) - 2000, len(original) - 100, len(original) - 1):
        damaged = bytearray(original)
        damaged[position] ^= 1
        newest.write_bytes(damaged)
        restored = follower.attempt(*restore, "--out", "-")
        assert newest.name.encode() in restored.stderr and older.name.encode() in restored.stderr, restored.stderr
        equal(read_backup(restored.stdout), read_backup(intact.stdout))
    assert newest.name in hub.run("backup", "verify", follower.target, fails=True)

    for base, position in ((newest, 30), (older, -2000)):
        damaged = bytearray(original if base == newest else base.read_bytes())
        damaged[position] ^= 1
        base.write_bytes(damaged)
    hub.rest("PATCH", "/twins/sender", {"tags": {"state": "mistaken"}})
    hub.run(*restore, "--device", "sender", *options_of(hub))
    equal(hub.rest("GET", "/twins/sender")["tags"], {"state": "wanted"})

    other_key = hub.folder / "other.key"
    hub.run("backup", "key", other_key)
    refusal = hub.run(*restore[:-1], other_key, "--out", "-", fails=True)
    assert "falling back" not in refusal, refusal

    print("a mistake in an argument is named, and not taken for damage")
    secret = Path(key).read_text().split()[-1]
    for command in ([*restore[:-2], "--out", "-"], ["backup", "verify", follower.target]):
        for value, reason in ((key + ".missing", "damaged.key.missing: No such file"), (secret, "is a secret key")):
            refusal = hub.run(*command, "--key", value, fails=True)
            assert reason in refusal and secret not in refusal and "falling back" not in refusal, refusal
    assert "no such folder" in hub.run("restore", hub.folder / "missing", "--at", "latest", "--out", "-", fails=True)


def bases_share_their_events(cluster):
    hub = new_hub(cluster, "shared")

    def ranges():
        return sorted(Path(follower.target).glob("*/events-*"))

    send(hub, "the first event" + FULL_PACK)
    with follow(hub, "shared", "--base-every", "1s") as follower:
        until("a base", lambda: bases_of(follower))
        [first] = ranges()
        send(hub, "the second event" + FULL_PACK)
        until("a second range", lambda: len(ranges()) == 2)
        count = len(bases_of(follower))
        until("two more bases", lambda: len(bases_of(follower)) >= count + 2)
        follower.compare()
        follower.kill()
        numbers = [int(number) for path in ranges() for number in path.name.split("-")[2:4]]
        equal([number - numbers[0] for number in numbers], [0, 1, 1, 2])

        print("a restore avoids a missing range if an older base can")
        second = ranges()[1]
        second.unlink()
        restore = ["restore", follower.target, "--at", "latest", "--out", "-"]
        restored = follower.attempt(*restore)
        assert b"the second event" in restored.stdout and second.name.encode() in restored.stderr, restored.stderr

        skipping = follower.run(*restore, "--skip-damaged-events")
        equal(read_backup(skipping), read_backup(restored.stdout))

        print("the next base stores it again")
        follower.start()
        until("the range", second.exists)
    assert "is whole" in hub.run("backup", "verify", follower.target)
    first.unlink()
    for command in (restore, ["backup", "verify", follower.target]):
        assert first.name in hub.run(*command, fails=True)


def events_of(hub):
    """Returns the sequence number and body of each event."""
    pages = [hub.rest("GET", f"/messages/events/partitions/{number}?from=earliest&wait=0") for number in range(2)]
    return [(event["sequenceNumber"], event["bodyText"]) for page in pages for event in page["events"]]


def check_restore_without(hub, follower, lost, name, kept):
    """Restores the hub as `name` while the range `lost` is missing. Only its last `kept` events must remain."""
    content = lost.read_bytes()
    lost.unlink()
    restore = ["restore", follower.target, "--at", "latest"]
    refusal = hub.run(*restore, "--out", "-", fails=True)
    assert lost.name in refusal and "--skip-damaged-events" in refusal, refusal
    done = hub.command(*restore, "--skip-damaged-events", "--cluster", "--name", name, "--pause-routes")
    assert done.returncode == 0 and lost.name in done.stderr, done.stderr
    equal("leaving out all events" in done.stderr, kept == 0)
    lost.write_bytes(content)

    restored = copy.copy(hub)
    restored.owner = f"HostName={name};{hub.owner.split(';', 1)[1]}"
    equal(restored.rest("GET", "/twins/sender")["tags"], {"state": "wanted"})
    original = events_of(hub)
    send(restored, "after the restore")
    *older, (number, _) = events_of(restored)
    equal(older, original[len(original) - kept :])
    assert number > original[-1][0], (number, original)


def a_lost_range_costs_only_its_events_and_older_ones(cluster):
    hub = new_hub(cluster, "lost")
    send(hub, "in the old range" + FULL_PACK)
    with follow(hub, "lost", "--base-every", "1s") as follower:
        until("a base", lambda: bases_of(follower))
        send(hub, "in the newest range" + FULL_PACK)
        count = len(bases_of(follower))
        until("two more bases", lambda: len(bases_of(follower)) >= count + 2)
        follower.kill()
        follower.follow_options[-2:] = []
        follower.start()
        send(hub, "in the log")
        hub.rest("PATCH", "/twins/sender", {"tags": {"state": "wanted"}})
        catch_up(follower)
    old, newest = sorted(Path(follower.target).glob("*/events-*"))
    for base in bases_of(follower)[:-1]:
        base.unlink()
    check_restore_without(hub, follower, old, "without-old.local", kept=2)
    check_restore_without(hub, follower, newest, "without-newest.local", kept=1)


def twins_survive_the_loss_of_a_connected_devices_newest_events(cluster):
    hub = new_hub(cluster, "connected")
    key = hub.rest("GET", "/devices/sender")["authentication"]["symmetricKey"]["primaryKey"]
    login = {"client_id": "sender", "password": token("connected.local/devices/sender", key)}
    device = hub.client("connected.local/sender/?api-version=2021-04-12", version=3, **login)
    device.publish("devices/sender/messages/events/", "in the range" + FULL_PACK)
    with follow(hub, "connected") as follower:
        follower.wait_for(0)
        device.publish("devices/sender/messages/events/", "in the log")
        hub.rest("PATCH", "/twins/sender", {"tags": {"state": "wanted"}})
        catch_up(follower)
    device.close()
    [only] = Path(follower.target).glob("*/events-*")
    check_restore_without(hub, follower, only, "without-events.local", kept=0)


def a_backup_reuses_only_the_same_history_from_a_killed_one(cluster):
    hub, other = new_hub(cluster, "resumed"), new_hub(cluster, "diverged")
    send(hub, "the same history" + FULL_PACK)
    send(other, "another history!" + FULL_PACK)
    file = hub.folder / "resumed.backup"
    command = follow(hub, "resumed")
    for source in (hub, other):
        Path(f"{file}.part").write_bytes(command.run("backup", "-", *options_of(source))[:-20])
        send(hub, "a later event")
        done = command.attempt("backup", str(file), *options_of(hub))
        assert done.returncode == 0 and b"resuming" in done.stderr, done.stderr
        equal(b"starts over" in done.stderr, source is other)
        saved = uncompressed(file.read_bytes())
        assert b"the same history" in saved and b"a later event" in saved and b"another history" not in saved
        assert file.stat().st_size < len(saved) and "is whole" in hub.run("backup", "verify", file)
        equal(list(hub.folder.glob("resumed.backup.*")), [])


def a_shorter_or_omitted_keep_prunes_nothing_at_once(cluster):
    hub = new_hub(cluster, "kept")

    def restart(*options):
        """Waits until the command has pruned, and then taken a base."""
        follower.kill()
        follower.log.write_text("")
        follower.follow_options[4:] = options
        follower.start()
        until("two bases", lambda: follower.log.read_text().count("stored base") >= 2)
        return follower.log.read_text()

    with follow(hub, "kept", "--base-every", "1s", "--keep", "30d") as follower:
        until("three bases", lambda: len(bases_of(follower)) >= 3)
        oldest = bases_of(follower)[0]
        assert "shortened: 30d until" in restart("--keep", "1s")
        assert "retention is 30d" in restart()
        assert oldest.exists()
        equal(json.loads(hub.run("backup", "list", follower.target, "--json"))[0]["keepSeconds"], 30 * 86400)
        assert "pruned" in restart("--keep", "1s", "--prune-now")
        assert not oldest.exists()
        assert "shortened" not in restart("--keep", "1s")


def record_a_day(cluster, folder):
    """Archives as many segments as a day has, at fifty times the default rate."""
    hub = new_hub(cluster, "day")
    with follow(hub, "day") as follower:
        follower.wait_for(0)
        [timeline] = {base.parent for base in bases_of(follower)}
        while not (timeline / f"log-{SEGMENTS_IN_A_DAY:010}").exists():
            assert follower.process.poll() is None, follower.log.read_text()
            send(hub, "x" * 1000)
            # This sets the rate of events.
            time.sleep(0.04)
    shutil.move(follower.target, folder)


def the_segments_of_a_day_are_replayed(cluster):
    folder = Path(os.environ.get("ROOST_ARCHIVE_OF_A_DAY", cluster.folder / "day-archive"))
    if not folder.exists():
        record_a_day(cluster, folder)
    files = [path for path in folder.rglob("*") if path.is_file()]
    faults = Faults(1)
    with serving(Minio, cluster) as store, proxy(store.host, store.port, store.ca, faults) as url:
        client = store.client()
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda path: client.fput_object("events", f"a/{path.relative_to(folder)}", path), files))
        print(f"{len(files):,} objects, {sum(path.stat().st_size for path in files):,} bytes")
        options = ["s3://events/a", "--service-url", url, "--username", USER, "--password", PASSWORD]
        for command in ("backup list", "backup verify", f"restore --at latest --out {cluster.folder}/day.backup"):
            faults.requests.clear()
            began = time.monotonic()
            cluster.run(*command.split(), *options)
            failed = sum(request.fault is not None for request in faults.requests)
            print(f"{command}: {time.monotonic() - began:.1f} s, {len(faults.requests):,} requests, {failed} failed")


def main():
    binary, folder, first_address, *chosen = sys.argv[1:]
    stories = [
        azurite_may_fail_one_request_in_twenty,
        a_restore_falls_back_on_an_older_base,
        bases_share_their_events,
        a_lost_range_costs_only_its_events_and_older_ones,
        twins_survive_the_loss_of_a_connected_devices_newest_events,
        a_backup_reuses_only_the_same_history_from_a_killed_one,
        a_shorter_or_omitted_keep_prunes_nothing_at_once,
    ]
    if {"all", "minio"} & set(os.environ.get("ROOST_TARGETS", "").split(",")):
        stories.append(minio_may_fail_one_request_in_twenty)
    with contextlib.closing(Hub(binary, folder, first_address)) as hub:
        hub.run("cluster", "key")
        run_stories(hub, stories, [the_segments_of_a_day_are_replayed] if chosen else [], chosen)


if __name__ == "__main__":
    main()
