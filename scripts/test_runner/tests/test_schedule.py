import contextlib
import io
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import programs
from job import Job
from schedule import Queue, run_all

WITH_HUB = [*programs.START_LAST, "new", *programs.LIGHT]
OTHERS = [*programs.BACKGROUND, "unit cluster lib", "unit actors lib"]


def queues(names, cores):
    return programs.queues([Job(name, [name]) for name in names], cores)


def states(queue):
    """Returns the names of the running jobs after each start, if the oldest job always ends first."""
    seen = []
    while queue.waiting:
        if queue.admit():
            seen.append([job.name for job in queue.running])
        queue.running.pop(0)
    return seen


class Schedule(unittest.TestCase):
    def test_a_light_job_does_not_overtake_a_heavy_one(self):
        jobs = [Job(name, [], weight=weight) for name, weight in zip("abcde", [1, 2, 1, 1, 3], strict=True)]
        self.assertEqual(states(Queue(jobs, 2)), [["a"], ["b"], ["c", "d"], ["e"]])

    def test_on_two_cores_only_light_programs_run_in_pairs(self):
        seen = states(queues(WITH_HUB + OTHERS, 2)[0])
        light = programs.LIGHT
        self.assertEqual(seen[: len(light) - 1], [light[index : index + 2] for index in range(len(light) - 1)])
        self.assertEqual(seen[len(light) - 1 :], [[name] for name in ["new", *programs.START_LAST]])

    def test_on_one_core_each_queue_runs_one_program_at_a_time(self):
        seen = [state for queue in queues(WITH_HUB + OTHERS, 1) for state in states(queue)]
        self.assertCountEqual(seen, [[name] for name in WITH_HUB + OTHERS])

    def test_cargo_never_runs_twice_at_once(self):
        for names in (WITH_HUB + OTHERS, OTHERS):
            for name in programs.RUN_CARGO:
                self.assertIn([name], states(queues(names, 64)[1]))

    def test_quick_tests_start_before_clippy_and_the_simulations(self):
        order = [job.name for job in queues(WITH_HUB + OTHERS, 2)[1].waiting]
        self.assertEqual(order[:3], ["unit actors lib", "unit cluster lib", "clippy"])

    def test_only_programs_without_deadlines_yield_and_only_to_hubs(self):
        def yielding(names):
            return [job.name for queue in queues(names, 2) for job in queue.waiting if job.command[0] == "nice"]

        self.assertEqual(yielding(WITH_HUB + OTHERS), programs.BACKGROUND)
        self.assertEqual(yielding(OTHERS), [])

    def test_queues_run_side_by_side_and_continue_after_a_failure(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        waits = Job("waits", ["sh", "-c", "until [ -e mark ]; do sleep 0.05; done"], folder, timeout=120)
        others = [Job("fails", ["false"]), Job("marks", ["touch", "mark"], folder)]
        with mock.patch("job.LOGS", folder), contextlib.redirect_stdout(io.StringIO()):
            finished = run_all([Queue([waits]), Queue(others), Queue([])])
        self.assertEqual({job.name: job.passed for job in finished}, {"waits": True, "fails": False, "marks": True})
