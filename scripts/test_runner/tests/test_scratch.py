import contextlib
import fcntl
import io
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import job
import scratch

DATA = ["ca.pem", "node-1/log/000004.log", "node-1/roost.pid"]
KEPT = ["dev.toml", "node-1.log", "node-1.log.before"]
ALL = sorted(DATA + KEPT)
# Records two tests, passes the first, waits until its data is gone, and fails the second.
PROGRAM = """
printf 'good\t%s\nbad\t%s\n' "$1" "$2" >>"$ROOST_SCRATCH_RECORD"
echo 'test good ... ok <0.1s>'
while [ -e "$1/ca.pem" ]; do sleep 0.05; done
echo 'test bad ... FAILED <0.1s>'
exit 101
"""


def files(folder):
    return sorted(str(path.relative_to(folder)) for path in folder.rglob("*") if path.is_file())


class Scratch(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.record = self.root / "record"

    def cluster(self, name):
        for file in ALL:
            (self.root / name / file).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name / file).touch()
        return self.root / name

    def run_node(self, folder):
        fcntl.flock(self.enterContext((folder / "node-1/roost.pid").open()), fcntl.LOCK_EX)

    def test_a_job_deletes_the_data_of_a_passed_test_while_it_runs_and_keeps_that_of_a_failed_one(self):
        good, bad = self.cluster("good"), self.cluster("bad")
        program = job.Job("program", ["sh", "-c", PROGRAM, "sh", good, bad], timeout=120)
        with mock.patch("job.LOGS", self.root), contextlib.redirect_stdout(io.StringIO()):
            program.run()
        self.assertEqual((program.process.returncode, files(good), files(bad)), (101, KEPT, ALL))

    def test_the_wrapper_does_the_same_and_passes_on_output_and_status(self):
        good, bad = self.cluster("good"), self.cluster("bad")
        command = [sys.executable, scratch.__file__, "sh", "-c", PROGRAM, "sh", good, bad]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120)
        self.assertEqual(done.stdout, "test good ... ok <0.1s>\ntest bad ... FAILED <0.1s>\n")
        self.assertEqual((done.returncode, files(good), files(bad)), (101, KEPT, ALL))

    def test_a_shared_cluster_outlives_the_test_that_started_it(self):
        shared = self.cluster("shared")
        self.run_node(shared)
        self.record.write_text(f"first\t{shared}\n")
        scratch.remove_as_tests_pass(self.record, ["test first ... ok"])
        self.assertEqual(files(shared), ALL)

    def test_a_folder_stays_until_all_of_its_tests_have_passed(self):
        folder = self.cluster("both")
        self.record.write_text(f"one\t{folder}\nother\t{folder}\n")
        scratch.remove_as_tests_pass(self.record, ["test one ... ok"])
        self.assertEqual(files(folder), ALL)
        scratch.remove_as_tests_pass(self.record, ["test one ... ok", "test other ... ok"])
        self.assertEqual(files(folder), KEPT)

    def test_lock_files_link_targets_and_half_written_records_are_left_alone(self):
        folder, other, lock = self.cluster("own"), self.cluster("other"), self.root / "release.lock"
        (folder / "link").symlink_to(other)
        lock.touch()
        self.record.write_text(f"one\t{folder}\none\t{lock}\none\t{self.root}")
        scratch.remove_recorded(self.record)
        self.assertEqual((files(folder), files(other), lock.exists()), (KEPT, ALL, True))

    def test_leftovers_are_deleted_with_their_logs_unless_a_node_still_runs(self):
        stopped, running = self.cluster("stopped"), self.cluster("running")
        self.run_node(running)
        scratch.remove_leftovers(self.root)
        self.assertEqual((stopped.exists(), files(running)), (False, ALL))
