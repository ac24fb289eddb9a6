"""The checks before a replay, `--trial`, `--before-job` and `--before-change`.

Arguments: the `roost` binary, a folder, the first address, and optionally names of stories.
"""

import contextlib
import http.server
import ipaddress
import json
import re
import shutil
import subprocess
import sys
import threading
import time

from dev_cluster import DevCluster
from plain.harness import REPOSITORY, Hub, equal, run_stories, until

sys.path.append(str(REPOSITORY / "chaos" / "archive"))
from follower import Follower  # noqa: E402


class ArchivedHub(Hub):
    """A hub on one node, which therefore has one clock, with an encrypted archive and no cluster key."""

    def __init__(self, binary, folder, address):
        DevCluster.__init__(self, binary, folder, "--nodes", "1", "--first-address", address)
        self.spare_address = str(ipaddress.ip_address(address) + 1)
        self.key, self.archive = self.folder / "archive.key", self.folder / "archive"
        self.archive.mkdir()
        options = ["--interval", "100ms", "--encrypt-to", self.run("backup", "key", self.key).strip()]
        hub = ["--connection-string", self.owner, "--ca", self.ca]
        self.follower = Follower(binary, str(self.archive), self.folder / "follower.log", hub, options)
        self.source = ["restore", self.archive, "--key", self.key]
        self.latest = [*self.source, "--at", "latest"]

    def catch_up(self):
        self.follower.wait_for(time.time())

    def refuses_at_once(self, cause, *arguments):
        error = self.run(*arguments, fails=True)
        assert re.search(cause, error) and "replaying" not in error, error


def a_restore_goes_back_to_just_before_a_job_or_a_change(hub):
    def restored_tags(*time_options):
        hub.catch_up()
        hub.run(*hub.source, *time_options, "--device", "lamp")
        return hub.rest("GET", "/twins/lamp")["tags"]

    hub.rest("PATCH", "/twins/lamp", {"tags": {"state": "before the job"}})
    hub.run("job", "create", "typo", "--where", "*", "--tags", '{"state": "wrong"}', "--wait")
    equal(restored_tags("--before-job", "typo"), {"state": "before the job"})

    hub.run("twin", "update", "lamp", "--tags", '{"state": "before the change"}')
    hub.run("device", "delete", "lamp")
    events = ["events", "--category", "Administrative", "--text", "delete device"]
    record = until("the audit record", lambda: hub.run(*events))
    assert "durationMs" not in record, record
    printed = record[:23]
    hub.catch_up()
    assert "lamp" not in hub.run(*hub.source, "--at", printed, "--list", "devices")
    for time_text in (printed, json.loads(hub.run(*events, "--json"))["time"]):
        equal(restored_tags("--before-change", time_text), {"state": "before the change"})

    hub.refuses_at_once("there is no job other", *hub.source, "--before-job", "other", "--missing")
    hub.refuses_at_once("no change has that time", *hub.source, "--before-change", "2020-01-01T00:00:00Z", "--missing")


@contextlib.contextmanager
def webhook(address):
    """Yields its URL, and the bodies that it has received."""
    received = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            received.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer((address, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://{address}:{server.server_port}/", received
        server.shutdown()


@contextlib.contextmanager
def running(hub, folder, *arguments):
    """Yields the development cluster that a command runs in `folder`."""
    command = ["setpriv", "--pdeathsig", "TERM", hub.binary, *map(str, arguments)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert any("This is a trial" in line for line in process.stdout), "the trial has not started"
            trial = Hub.__new__(Hub)
            DevCluster.__init__(trial, hub.binary, folder)
            yield trial
        finally:
            process.terminate()
            process.communicate()
    equal(process.returncode, 0)


def a_trial_needs_no_cluster_key_and_reaches_no_server(hub):
    folder = hub.folder / "trial"
    start = [*hub.latest, "--trial", folder, "--first-address", hub.spare_address]
    with webhook(hub.nodes[0]) as (url, received):
        hub.run("endpoint", "create", "http", "hook", "--url", url)
        hub.run("route", "create", "all", "--endpoint", "hook")
        hub.rest("POST", "/devices/lamp/messages/events", "original", status=204)
        until("a delivery of the original hub", lambda: received)
        hub.run("job", "create", "later", "--where", "*", "--tags", '{"a": 1}', "--start", "2099-01-01T00:00:00Z")
        hub.run("hub", "set", "access.service_policies=iothubowner,reader,registry", "--force")
        hub.catch_up()
        # The second trial replaces the first, and `roost dev` starts it again.
        with running(hub, folder, *start, "--partitions", 6) as trial:
            assert hub.owner.split("SharedAccessKey=")[1] not in trial.owner
            assert "iothubowner" in hub.run("hub", "show") and "iothubowner" not in trial.run("hub", "show")
            assert "paused" in trial.run("endpoint", "list")
            assert "paused" in trial.run("job", "show", "later")
            trial.run("device", "create", "only-in-the-trial")
            hub.refuses_at_once("still runs", *start)
        with running(hub, folder, *start) as trial:
            equal(re.findall(r"lamp|only-in-the-trial", trial.run("device", "list")), ["lamp"])
        with running(hub, folder, "dev", "--data", folder) as trial:
            trial.run("endpoint", "resume", "hook")
            trial.rest("POST", "/devices/lamp/messages/events", "trial", status=204)
            until("a refusal", lambda: "denied_networks" in trial.run("endpoint", "show", "hook", "--json"))
        equal(len(received), 1)
        hub.run("route", "delete", "all")
    hub.run("cluster", "status", "--connection-string", hub.owner)
    hub.refuses_at_once("holds no earlier trial", *hub.latest, "--trial", hub.archive)
    unused = hub.folder / "unused"
    hub.refuses_at_once("another process listens", *hub.latest, "--trial", unused, "--first-address", hub.nodes[0])
    assert not unused.exists()


def options_of_policy(hub, name, rights):
    hub.run("policy", "create", name, "--rights", rights)
    key = hub.rest("GET", f"/admin/policies/{name}")["primaryKey"]
    return ["--connection-string", f"HostName={hub.nodes[0]};SharedAccessKeyName={name};SharedAccessKey={key}"]


def a_wrong_input_or_right_is_refused_before_the_replay(hub):
    out = ["--out", hub.folder / "out.backup"]
    other_key = hub.folder / "other.key"
    hub.run("backup", "key", other_key)
    hub.refuses_at_once("--key", "restore", hub.archive, "--at", "latest", *out)
    hub.refuses_at_once("not encrypted to the key", "restore", hub.archive, "--at", "latest", "--key", other_key, *out)
    hub.refuses_at_once("cannot write", *hub.latest, "--out", hub.folder / "missing" / "out.backup")
    hub.refuses_at_once("--temp-dir", *hub.latest, *out, "--temp-dir", hub.folder / "missing")
    hub.refuses_at_once("above the backup's 4", *hub.latest, "--cluster", "--partitions", 4)
    hub.refuses_at_once("invalid --where", *hub.latest, "--where", "tags.a = = 1")
    hub.refuses_at_once("cannot reach", *hub.latest, "--missing", "--via", hub.spare_address)
    reader = options_of_policy(hub, "reader", "RegistryRead,ServiceConnect")
    registry = options_of_policy(hub, "registry", "RegistryRead,RegistryWrite")
    hub.refuses_at_once("needs write-devices", *hub.latest, "--device", "lamp", *reader)
    hub.refuses_at_once("needs read-twins", *hub.latest, "--missing", *registry)
    hub.refuses_at_once("write-files", *hub.latest, "--file", "a.txt", *registry)
    hub.run(*hub.latest, "--missing", "--dry-run", *reader)


def a_wrong_data_folder_is_refused_before_the_replay(hub):
    config = hub.folder / "node-1.toml"
    hub.refuses_at_once("needs an empty folder", *hub.latest, "--config", config)
    new = hub.folder / "new.toml"
    new.write_text(config.read_text().replace(f'"{hub.folder}/node-1"', f'"{hub.folder}/new"'))
    restore = [*hub.latest, "--config", new]
    hub.refuses_at_once("node 7, which is not among cluster.peers", *restore, "--nodes", 7)
    hub.refuses_at_once("needs at least 3 nodes", *restore, "--nodes", 1)
    hub.refuses_at_once("cannot read", *restore, hub.folder / "missing.backup")
    hub.run("backup", hub.folder / "same.backup")
    hub.refuses_at_once("has the name or alias", *restore, hub.folder / "same.backup")
    hub.run(*restore)
    shutil.rmtree(hub.folder / "new")


def a_running_cluster_is_checked_before_the_replay(hub):
    restore = [*hub.latest, "--cluster"]
    copy = [*restore, "--name", "copy.local"]
    hub.refuses_at_once("--trial.*roost cluster key.*cannot be removed", *copy)
    hub.run("cluster", "key")
    owner = ["--connection-string", hub.owner]
    hub.refuses_at_once("connection string that `roost cluster key` wrote", *copy, *owner)
    assert "connection string that `roost cluster key` wrote" in hub.run("cluster", "status", *owner, fails=True)
    hub.refuses_at_once("name or alias roost.local.*--name", *restore)
    hub.refuses_at_once("is an alias of roost.local", *restore, "--name", "localhost")
    hub.refuses_at_once("node 7 is not part", *copy, "--nodes", 7)
    hub.run(*copy, "--pause-routes")


def a_name_that_was_given_up_after_the_base_is_no_obstacle(hub):
    created = hub.run("hub", "create", "old.local", "--partitions", 1)
    owner = re.search(r"HostName=\S*iothubowner\S*", created)[0]
    options = ["--ca", hub.ca, "--via", hub.nodes[0], "--connection-string"]
    archive = hub.folder / "renamed"
    archive.mkdir()
    hub.run("hub", "set", "aliases=taken.local", *options, owner)
    log = hub.folder / "renamed.log"
    with Follower(hub.binary, str(archive), log, [*options, owner], ["--interval", "100ms"]) as follower:
        follower.wait_for(0)
        hub.run("hub", "set", "aliases=", *options, owner)
        follower.wait_for(time.time())
    hub.run("hub", "delete", "old.local", "--yes")
    hub.run("hub", "create", "taken.local", "--partitions", 1)
    hub.run("restore", archive, "--at", "latest", "--cluster")


def only_events_that_are_overdue_are_said_to_expire(hub):
    backup = hub.folder / "aged.backup"
    hub.run("simulate", "--devices", 1, "--rate", 10, "--duration", "1s")
    for name, age, expires in (("long.local", "800d", False), ("short.local", "1h", True)):
        hub.run("hub", "set", f"retention.age={age}")
        hub.run("backup", backup)
        shown = hub.run("restore", backup, "--cluster", "--name", name)
        equal("events expire" in shown, expires)


def main():
    stories = [
        a_restore_goes_back_to_just_before_a_job_or_a_change,
        a_trial_needs_no_cluster_key_and_reaches_no_server,
        a_wrong_input_or_right_is_refused_before_the_replay,
        a_wrong_data_folder_is_refused_before_the_replay,
        a_running_cluster_is_checked_before_the_replay,
        a_name_that_was_given_up_after_the_base_is_no_obstacle,
        only_events_that_are_overdue_are_said_to_expire,
    ]
    with contextlib.closing(ArchivedHub(*sys.argv[1:4])) as hub, hub.follower:
        hub.rest("PUT", "/devices/lamp", {"deviceId": "lamp"})
        hub.catch_up()
        run_stories(hub, [], stories, sys.argv[4:])


if __name__ == "__main__":
    main()
