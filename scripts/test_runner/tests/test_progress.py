import contextlib
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from job import Job
from schedule import Queue, run_all

BUILD = """\
{"reason":"compiler-artifact","fresh":true}
   Compiling roost-model v0.6.0
{"reason":"compiler-artifact","fresh":false}
   Compiling roost-engine v0.6.0
"""
TESTS = """\
running 5 tests
test good ... ok <0.1s>
test slow has been running for over 60 seconds
test long ... ignored, takes minutes
test bad ... FAILED <0.1s>
"""


class Progress(unittest.TestCase):
    def test_the_progress_of_a_job_is_read_from_its_output(self):
        for output, expected in [
            ("", "step"),
            (BUILD, "step (crate 2: roost-engine, 1 targets compiled)"),
            (BUILD + TESTS, "step (3 of 5 tests, FAILED bad)"),
        ]:
            with mock.patch.object(Job, "output", output):
                self.assertEqual(Job("step", []).progress(), expected)

    def test_progress_is_printed_while_a_job_runs(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        script = "until grep -q '1 of 3 steps done; running waits' printed; do sleep 0.05; done"
        waits = Job("waits", ["sh", "-c", script], folder, timeout=120)
        self.enterContext(mock.patch("job.LOGS", folder))
        self.enterContext(mock.patch("schedule.PROGRESS_INTERVAL", 0.05))
        with (folder / "printed").open("w") as printed, contextlib.redirect_stdout(printed):
            run_all([Queue([Job("first", ["true"]), waits, Job("last", ["true"])])])
        self.assertTrue(waits.passed)
