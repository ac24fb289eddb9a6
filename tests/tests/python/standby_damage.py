"""Damages a standby's events, and rolls its primary back. The standby must report both, and a new copy must be whole.

python standby_damage.py ROOST FOLDER FIRST_ADDRESS
"""

import base64
import os
import re
import shutil
import subprocess
import sys

from plain.harness import equal, until
from standby.sites import HUB, two_sites


def data_folders(site):
    return [site.folder / f"node-{node + 1}" for node in range(len(site.nodes))]


def while_stopped(site, change, is_cut_off=False):
    """Calls `change` with the data folder of each node, and with a path for a copy of it."""
    nodes = range(len(site.nodes))
    for node in nodes:
        site.kill(node)
    for folder in data_folders(site):
        change(folder, folder.with_suffix(".image"))
    for node in nodes:
        site.start(node)
    if is_cut_off:
        until("the confirmation", lambda: site.command("standby", "confirm", "--yes").returncode == 0)
    site.run("cluster", "status", "--wait")


def roll_back(folder, image):
    shutil.rmtree(folder)
    image.rename(folder)


def wait_for_obstacle(site, text):
    site.wait_for_status(text, lambda status: any(text in obstacle for obstacle in status["obstacles"]))


def copy_again(pair):
    pair.away.create_standby(pair.home, "--discard", "--yes")
    pair.catch_up()
    pair.away.run("cluster", "status", "--wait")
    pair.away.run("cluster", "verify", "--hub", HUB)


def main():
    with two_sites(*sys.argv[1:]) as pair:
        home, away = pair.home, pair.away
        home.rest("PUT", "/devices/sender", {"deviceId": "sender"})
        # Events are reused only from 32 MiB.
        for _ in range(180):
            body = base64.b64encode(os.urandom(150_000)).decode()
            equal(home.request("POST", "/devices/sender/messages/events", body)[0], 204)
        away.create_standby(home)
        pair.catch_up()
        away.run("cluster", "status", "--wait")

        print("a block that is damaged at all nodes is an obstacle, and is not reused")
        for folder in data_folders(away):
            with max(folder.glob("state/*.sst"), key=lambda path: path.stat().st_size).open("r+b") as file:
                file.seek(500_000)
                file.write(b"damage")
        away.run("cluster", "verify", "--hub", HUB, fails=True)
        wait_for_obstacle(away, "has damaged events")
        copy_again(pair)

        print("a restart of the primary does not end its history")
        while_stopped(home, lambda folder, image: subprocess.run(["cp", "-a", folder, image], check=True))
        home.rest("PUT", "/devices/discarded", {"deviceId": "discarded"})
        pair.catch_up()

        print("a rollback does, even if the new log is longer")
        with pair.link_cut():
            while_stopped(home, roll_back, is_cut_off=True)
            for number in range(300):
                home.rest("PUT", f"/devices/kept-{number}", {"deviceId": f"kept-{number}"})
        wait_for_obstacle(away, "rolled back")
        backup = away.folder / "standby.backup"
        away.as_owner("backup", backup, "--no-events")
        contents = away.run("backup", "verify", backup)
        assert re.search(r"devices +2\n", contents), contents
        copy_again(pair)
    print("ok")


if __name__ == "__main__":
    main()
