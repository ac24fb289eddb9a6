import subprocess
import tempfile
import unittest
from fnmatch import filter as matching

import groups
import programs
from groups import GROUPS
from job import ROOT, Job


def steps(program, tests, left_out):
    return {job.name: job.command[2:] for job in programs.split(Job(program, [program]), tests, left_out)}


class Groups(unittest.TestCase):
    def test_a_group_takes_only_its_own_tests_out_of_a_program(self):
        tests = ["dashboard::the_a", "manual::b", "security::dashboard::the_c"]
        self.assertEqual(steps("it", tests, ["browser"]), {"generated": tests[1:2], "it": tests[2:]})
        self.assertEqual(steps("it", tests, []), {"generated": tests[1:2], "it": tests[::2]})

    def test_a_program_does_not_run_if_all_its_tests_are_left_out(self):
        self.assertEqual(steps("it", ["dashboard::the_a"], ["browser"]), {})

    def test_keycloak_runs_only_with_its_group_and_where_hubs_may_start(self):
        job = programs.keycloak("roost")
        self.assertEqual([name for name in GROUPS if groups.contains([name], job.name)], ["keycloak"])
        self.assertFalse(programs.is_self_contained(job))
        self.assertIn(job.name, programs.STEPS)

    def test_each_module_of_a_merged_program_is_a_step(self):
        tests = ["moves::a", "recovery::rescue::b", "recovery::routes::c"]
        self.assertEqual(steps("chaos", tests, []), {"moves": tests[:1], "recovery": tests[1:]})

    def test_the_schedule_names_only_steps_that_exist(self):
        named = {*programs.LIGHT, *programs.NEED_ROOT, *programs.NEED_RELEASE, *programs.SELF_CONTAINED}
        self.assertLessEqual(named - {*programs.RUN_CARGO}, {*programs.module_steps()})

    def test_only_steps_that_need_a_release_run_ignored_tests(self):
        jobs = programs.split(Job("chaos", ["chaos"]), ["mixed::a", "upgrade::b"], [])
        self.assertEqual([job.name for job in jobs if "--include-ignored" in job.command], ["upgrade"])

    def test_the_runner_prepares_the_releases_that_the_tests_run(self):
        for file, version in [("upgrade", groups.PREVIOUS_RELEASE), ("floor", groups.RELEASE_BELOW_FLOOR)]:
            self.assertIn(f'_RELEASE: &str = "{version}";', (ROOT / f"chaos/tests/chaos/{file}.rs").read_text())

    def test_ci_builds_at_most_one_release(self):
        names = [groups.ALWAYS_IN_CI, *groups.optional_in_ci(has_binaries=False)]
        self.assertEqual(groups.releases(names), [groups.PREVIOUS_RELEASE])

    def test_ci_adds_the_changed_groups_and_each_other_one_in_turn(self):
        names = groups.optional_in_ci(has_binaries=True)
        self.assertCountEqual([groups.ALWAYS_IN_CI, groups.NEVER_IN_CI, *names], GROUPS)
        runs = [groups.select(names, ["api/http/ui/src/main.tsx"], turn) for turn in range(len(names) - 1)]
        self.assertCountEqual(runs, [["browser", name] for name in names if name != "browser"])

    def test_ci_runs_as_many_groups_as_it_may_if_it_cannot_tell_what_changed(self):
        self.assertEqual(len(set(groups.for_ci("0" * 40))), groups.MAX_CHANGED + 1)

    def test_every_path_of_a_group_exists(self):
        files = groups.git("ls-files").splitlines()
        paths = [path for group in GROUPS.values() for path in group.paths.split()]
        self.assertEqual([path for path in paths if not matching(files, f"{path}*")], [])


class Warnings(unittest.TestCase):
    def test_a_lint_in_a_test_program_is_reported_without_stopping_its_build(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        command = [ROOT / "scripts/rustc.sh", "rustc", "-", "--test", "--emit=metadata", "--out-dir", folder]
        code = "#![deny(clippy::todo)] pub fn unfinished() { todo!() }"
        compiled = subprocess.run(command, input=code, capture_output=True, text=True, check=True)
        self.assertIn("warning: `todo` should not be present", compiled.stderr)

    def test_a_build_with_warnings_fails_the_check(self):
        for log, status in [("warning: `roost-model` (lib test) generated 1 warning", 1), ("    Finished", 0)]:
            command = [ROOT / "scripts/check-warnings.sh", "/dev/stdin"]
            self.assertEqual(subprocess.run(command, input=log, capture_output=True, text=True).returncode, status)
