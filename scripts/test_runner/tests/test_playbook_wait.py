"""What the playbooks count as progress."""

import runpy
import unittest
from pathlib import Path

WAIT = runpy.run_path(str(Path(__file__).resolve().parents[3] / "node/package/ansible/roles/roost/files/wait.py"))


def status(last=9000, replicated=10, copied=None, voters=(1, 2)):
    partition = {"id": 0, "voters": voters, "lastLogIndex": last, "appliedIndex": last, "replicated": {"2": replicated}}
    copies = {"copies": [{"node": 2, "hub": "a", "partition": 0, "bytes": copied}]} if copied else {}
    return {"answeredBy": 1, "hub": "a", "partitions": [partition], **copies}


def has_advanced(before, after):
    progress = WAIT["Progress"]()
    progress.update(before)
    return progress.update(after)


class Progress(unittest.TestCase):
    def test_copying_replaying_and_moving_are_progress(self):
        self.assertTrue(has_advanced(status(copied=1), status(copied=2)))
        self.assertTrue(has_advanced(status(), status(last=9100, replicated=500)))
        self.assertTrue(has_advanced(status(), status(voters=(1, 3))))

    def test_a_stalled_copy_and_ordinary_traffic_are_not(self):
        self.assertFalse(has_advanced(status(copied=1), status(last=9900, copied=1)))
        self.assertFalse(has_advanced(status(replicated=None), status(last=9900, replicated=None)))
        self.assertFalse(has_advanced(status(replicated=8950), status(last=9900, replicated=9900)))
