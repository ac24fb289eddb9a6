"""Uploads that a failover interrupts between their blocks and their block list."""

import base64
import random
import ssl
import urllib.error
import urllib.request
from types import SimpleNamespace

from dev_cluster import token
from plain.harness import TIMEOUT, equal
from standby.data import KEY
from standby.sites import HUB


class Upload:
    """An upload of the device `sender`. Every request goes to the current primary."""

    def __init__(self, pair, name):
        self.pair = pair
        self.info = self.post("files", {"blobName": name}, 200)

    def post(self, path, body, status):
        headers = {"Authorization": token(f"{HUB}/devices/sender", KEY)}
        return self.pair.primary.rest("POST", f"/devices/sender/{path}", body, status=status, headers=headers)

    def request(self, method, query="", body=None):
        site = self.pair.primary
        url = f"https://{site.nodes[0]}" + "/{containerName}/{blobName}{sasToken}".format(**self.info) + query
        request = urllib.request.Request(url, body, {"Host": HUB}, method=method)
        trust = ssl.create_default_context(cafile=site.ca)
        with urllib.request.urlopen(request, context=trust, timeout=TIMEOUT) as response:
            return response.read()

    def stage(self, **blocks):
        for name, data in blocks.items():
            self.request("PUT", f"&comp=block&blockid={block_id(name)}", data)
        return self

    def commit(self, names):
        """Commits blocks with names of one letter, and returns the file."""
        entries = "".join(f"<Latest>{block_id(name)}</Latest>" for name in names)
        self.request("PUT", "&comp=blocklist", f"<BlockList>{entries}</BlockList>".encode())
        return self.request("GET")

    def report(self, is_success):
        self.post("files/notifications", {"correlationId": self.info["correlationId"], "isSuccess": is_success}, 204)


def block_id(name):
    # Three bytes need no padding, which a query would have to escape.
    return base64.b64encode(name.encode() * 3).decode()


def begin_uploads(pair, prefix):
    """Leaves uncommitted blocks of each kind. Returns a function that commits them, and checks the files."""
    large = random.Random(prefix).randbytes(1_500_000)
    opened = Upload(pair, f"{prefix}-open").stage(a=b"replaced", b=large, c=b"").stage(a=b"first")
    Upload(pair, f"{prefix}-resumed").stage(a=b"before ").report(False)
    # The commit of one upload discards the records of the other's blocks, but not the blocks.
    slow = Upload(pair, f"{prefix}-twice").stage(a=b"slow")
    fast = Upload(pair, f"{prefix}-twice").stage(a=large)
    assert fast.commit("a") == large
    fast.report(True)

    def finish():
        resumed = Upload(pair, f"{prefix}-resumed").stage(b=b"and after")
        assert slow.request("GET") == large
        assert opened.commit("abc") == b"first" + large
        equal((resumed.commit("ab"), slow.commit("a")), (b"before and after", b"slow"))
        for upload in (opened, resumed, slow):
            upload.report(True)

    return finish


def begin_overwrites(pair):
    """Returns uploads that each find an outdated block `a`: committed, uncommitted, and of an abandoned upload."""
    committed = Upload(pair, "forced-committed").stage(a=b"old ")
    committed.commit("a")
    Upload(pair, "forced-abandoned").stage(a=b"old ").report(False)
    return [committed, Upload(pair, "forced-open").stage(a=b"old "), Upload(pair, "forced-abandoned")]


def check_lost_block_is_not_substituted(upload):
    upload.stage(b=b"end")
    try:
        raise AssertionError(f"{upload.info['blobName']} was committed as {upload.commit('ab')}")
    except urllib.error.HTTPError as error:
        assert b"InvalidBlockList" in error.read(), error
    # Writing the block again helps, also with the same bytes. A repeated list succeeds too.
    upload.stage(a=b"old ")
    equal([upload.commit("ab"), upload.commit("ab")], [b"old end"] * 2)
    upload.report(True)


def check_uploads_after_a_restore(pair):
    """Unlike a forced failover, a restore leaves an upload the blocks that it has committed, as in release 0.4."""
    own, other = (Upload(pair, name).stage(a=b"old ") for name in ("restored-own", "restored-other"))
    equal([own.commit("a"), other.commit("a")], [b"old "] * 2)
    backup = pair.home.folder / "uploads.backup"
    pair.home.as_owner("backup", backup)
    own.report(True)
    other.report(True)
    pair.away.run("restore", backup, "--cluster", "--name", HUB, "--pause-routes")
    own.pair = restored = SimpleNamespace(primary=pair.away)
    equal([own.commit("a"), own.stage(b=b"end").commit("ab")], [b"old ", b"old end"])
    check_lost_block_is_not_substituted(Upload(restored, "restored-other"))
    pair.away.run("hub", "delete", HUB, "--yes")


def uploads_continue_after_planned_failovers(pair):
    finish_copied = begin_uploads(pair, "copied")
    pair.away.create_standby(pair.home, "--discard", "--yes")
    pair.catch_up()
    finish_followed = begin_uploads(pair, "followed")
    pair.fail_over()
    finish_copied()
    finish_followed()

    finish_returned = begin_uploads(pair, "returned")
    pair.catch_up()
    pair.fail_over()
    finish_returned()
    pair.catch_up()
