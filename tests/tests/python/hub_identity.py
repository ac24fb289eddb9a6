"""Partial restores and archives recognize a hub by its id and ancestry, and not by its name."""

import contextlib
import copy
import json
import os
import pty
import re
import shutil
import subprocess
import sys
from pathlib import Path

from plain.harness import TIMEOUT, Hub, background, equal, run_stories, until
from point_in_time import catch_up, contents, follow, new_hub, options_of

QUESTION = "Restore data of another hub"


def on_terminal(hub, answer, *arguments):
    """Runs `roost` with a terminal. Returns its status, and everything that it has printed."""
    keyboard, terminal = pty.openpty()
    os.write(keyboard, f"{answer}\n".encode())
    command = [hub.binary, *map(str, arguments), *options_of(hub)]
    done = subprocess.run(command, stdin=terminal, stderr=terminal, stdout=subprocess.PIPE, timeout=TIMEOUT)
    os.close(terminal)
    shown = done.stdout
    with contextlib.suppress(OSError):
        while chunk := os.read(keyboard, 4096):
            shown += chunk
    os.close(keyboard)
    return done.returncode, shown.decode()


def lineage(hub):
    return hub.rest("GET", "/admin/whoami")["lineage"]


def with_name(hub, name):
    named = copy.copy(hub)
    named.owner = re.sub(r"HostName=[^;]*", f"HostName={name}.local", hub.owner)
    return named


def rename(hub, name):
    """Renames a hub, and frees its former name."""
    former = hub.rest("GET", "/admin/whoami")["hub"]
    hub.run("hub", "set", f"name={name}.local", *options_of(hub))
    renamed = with_name(hub, name)
    for node in range(len(hub.nodes)):
        command = [hub.binary, "whoami", *options_of(renamed)[:-1], hub.nodes[node]]
        until("the new name", lambda command=command: subprocess.run(command, capture_output=True).returncode == 0)
    hub.run("hub", "alias", "remove", former)
    return renamed


def refusal(hub, target, *options):
    return hub.run("backup", target, "--follow", *options_of(hub), *options, fails=True)


def slots(hub):
    return [slot["name"] for slot in hub.rest("GET", "/admin/backup/slots")]


def a_partial_restore_asks_before_it_writes_into_another_hub(cluster):
    hub = new_hub(cluster, "partial")
    hub.rest("PATCH", "/twins/sender", {"tags": {"state": "saved"}})
    hub.rest("PUT", "/devices/second", {"deviceId": "second"})
    note, backup = hub.folder / "note.txt", hub.folder / "partial.backup"
    note.write_text("saved")
    hub.run("files", "put", note, *options_of(hub))
    hub.run("backup", backup, *options_of(hub))
    original = lineage(hub)

    print("a renamed hub is the same hub")
    hub = rename(hub, "partial-renamed")
    equal(lineage(hub), original)
    status, shown = on_terminal(hub, "n", "restore", backup, "--missing")
    assert status == 0 and "the backup is of" not in shown, shown

    print("a restored copy descends from it")
    cluster.run("restore", backup, "--cluster", "--name", "partial-trial.local")
    trial = with_name(hub, "partial-trial")
    equal(lineage(trial)["ancestors"], [original["id"]])
    status, shown = on_terminal(trial, "n", "restore", backup, "--missing")
    assert status == 0 and "a restored copy" in shown and QUESTION not in shown, shown

    print("a new hub under the former name is another hub")
    other = new_hub(cluster, "partial")
    before = other.run("export", "-", *options_of(other))
    twins = ["--where", "*", "--only", "twins"]
    for selection in (["--device", "sender"], ["--where", "*"], twins, ["--missing"], ["--file", "note.txt"]):
        status, shown = on_terminal(other, "n", "restore", backup, *selection)
        assert status != 0 and QUESTION in shown and original["id"] in shown, shown
    status, shown = on_terminal(other, "n", "restore", backup, "--missing", "--dry-run")
    assert status == 0 and "another hub" in shown and QUESTION not in shown, shown
    equal(other.run("export", "-", *options_of(other)), before)
    assert "note.txt" not in other.run("files", "list", *options_of(other))

    print("an answer and --yes proceed, and a script needs --yes or --force")
    equal(on_terminal(other, "y", "restore", backup, *twins)[0], 0)
    equal(other.rest("GET", "/twins/sender")["tags"], {"state": "saved"})
    equal(on_terminal(other, "n", "restore", backup, "--missing", "--yes")[0], 0)
    other.rest("GET", "/devices/second")
    assert "--yes" in other.run("restore", backup, "--file", "note.txt", *options_of(other), fails=True)
    other.run("restore", backup, *twins, "--force", *options_of(other))
    shown = other.run("restore", backup, "--file", "note.txt", "--yes", *options_of(other))
    assert "another hub" in shown and "restored note.txt" in shown, shown


def latest_does_not_choose_an_empty_hub_over_the_lost_one(cluster):
    lost = new_hub(cluster, "lost")
    for number in range(2):
        lost.rest("PUT", f"/devices/lamp-{number}", {"deviceId": f"lamp-{number}"})
    with follow(lost, "lost") as follower:
        catch_up(follower)
    target = follower.target
    [first] = re.findall(r"timeline ([0-9a-f]{32})", cluster.run("backup", "list", target))
    cluster.run("hub", "delete", "lost.local", "--yes")

    empty = new_hub(cluster, "lost")
    with follow(empty, "lost", target=target) as follower:
        until("a second timeline", lambda: len(follower.ranges()) == 2)
    assert "was not restored from" in follower.log.read_text()
    cluster.run("hub", "delete", "lost.local", "--yes")
    restore = ["restore", target, "--at", "latest", "--cluster"]
    error = cluster.run(*restore, fails=True)
    assert f"{first} (lost.local, 3 devices)" in error and "1 device)" in error and "--timeline" in error, error

    print("a restored hub may have fewer devices than its ancestor")
    cluster.run(*restore, "--timeline", first)
    lost.rest("DELETE", "/devices/lamp-0", status=204)
    with follow(lost, "lost", target=target) as follower:
        until("a third timeline", lambda: len(follower.ranges()) == 3)
    done = follower.attempt("restore", target, "--at", "latest", "--list", "devices")
    assert done.returncode == 0 and b"(lost.local, 2 devices)" in done.stderr, done.stderr


def an_archive_keeps_its_slot_and_follows_its_hub_through_a_rename(cluster):
    hub = new_hub(cluster, "followed")
    with follow(hub, "followed") as follower:
        target = follower.target
        catch_up(follower)
        assert "continue it with --slot archive" in refusal(hub, target, "--slot", "second")
        catch_up(follower)
    before = contents(target)
    assert "the slot archive" in refusal(hub, target, "--slot", "second")
    equal(contents(target), before)

    print("an archive of an earlier release has no record of its slot")
    Path(target, "roost-archive-slot").unlink()
    assert "the slot archive" in refusal(hub, target, "--slot", "second")
    equal(slots(hub), ["archive"])

    hub = rename(hub, "followed-renamed")
    with follow(hub, "followed", target=target) as follower:
        catch_up(follower)
    equal(len(follower.ranges()), 1)
    assert "followed-renamed.local" in cluster.run("backup", "list", target)

    print("neither a new hub with the former name nor a trial restore may write to it")
    cluster.run("restore", target, "--at", "latest", "--cluster", "--name", "followed-trial.local")
    before = contents(target)
    for other in (new_hub(cluster, "followed"), with_name(hub, "followed-trial")):
        assert f"another hub, followed-renamed.local (id {lineage(hub)['id']})" in refusal(other, target)
        equal(slots(other), [])
    equal(contents(target), before)


def a_hub_that_is_restored_into_a_new_cluster_descends_from_the_original(cluster):
    hub = new_hub(cluster, "rebuilt")
    backup, site = hub.folder / "rebuilt.backup", hub.folder / "site"
    hub.run("backup", backup, *options_of(hub))
    address = hub.nodes[0].rsplit(".", 1)[0] + ".11"
    hub.run("dev", "--nodes", 1, "--data", site, "--first-address", address, "--until-stdin-closes", stdin="")
    shutil.rmtree(site / "node-1", ignore_errors=True)
    hub.run("restore", backup, "--config", site / "node-1.toml")
    node = [hub.binary, "node", "--config", site / "node-1.toml"]
    with open(site / "restored.log", "w") as log, background(node, stdout=log, stderr=log):
        restored = copy.copy(hub)
        restored.nodes, restored.ca = [address], site / "ca.pem"
        restored.await_ready(0)
        found = lineage(restored)
    equal((found["ancestors"], found["hasRoot"]), ([lineage(hub)["id"]], True))


def a_gateway_that_was_created_again_is_restored_with_its_modules_and_children(cluster):
    hub = new_hub(cluster, "gateway")

    def run(*arguments):
        return hub.run(*arguments, *options_of(hub))

    def credentials():
        lines = map(json.loads, run("export", "-").splitlines())
        return {
            (line["id"], line.get("moduleId")): (line["authentication"], line.get("moduleId") and line["generationId"])
            for line in lines
        }

    run("device", "create", "gate", "--edge")
    run("device", "create", "child", "--parent", "gate")
    run("module", "create", "gate", "filter")
    backup = hub.folder / "gateway.backup"
    run("backup", backup)
    saved = credentials()
    for selection in (["--device", "gate", "--device", "child", "--force"], ["--where", "*", "--force"]):
        run("device", "delete", "gate", "child")
        run("device", "create", "gate", "--edge")
        run("module", "create", "gate", "filter")
        scope = hub.rest("GET", "/devices/gate")["deviceScope"]
        assert "gate/$edgeAgent was created again" in run("restore", backup, *selection)
        equal(credentials(), saved)
        equal(hub.rest("GET", "/devices/child")["parentScopes"], [scope])
        assert "created again" not in run("restore", backup, *selection)


def main():
    binary, folder, first_address, *chosen = sys.argv[1:]
    stories = [
        a_partial_restore_asks_before_it_writes_into_another_hub,
        latest_does_not_choose_an_empty_hub_over_the_lost_one,
        an_archive_keeps_its_slot_and_follows_its_hub_through_a_rename,
        a_hub_that_is_restored_into_a_new_cluster_descends_from_the_original,
        a_gateway_that_was_created_again_is_restored_with_its_modules_and_children,
    ]
    with contextlib.closing(Hub(binary, folder, first_address)) as hub:
        hub.run("cluster", "key")
        run_stories(hub, stories, [], chosen)


if __name__ == "__main__":
    main()
