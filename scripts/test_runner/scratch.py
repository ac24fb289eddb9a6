"""Deletes the data of tests that have passed, and keeps their logs.

A node takes about 80 MB of disk however little it stores, and the tests start hundreds. A test cannot tell whether it
will pass, so `scratch` in chaos/harness only records its folders, and the verdict is read from the output.

As a program, this runs the command in its arguments, and does the same for the tests of that command. It fails
if the command has run no test, which usually means a mistyped filter.
"""

import contextlib
import fcntl
import os
import re
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterable, Iterator
from pathlib import Path

RECORD_VARIABLE = "ROOST_SCRATCH_RECORD"
PASSED_TEST = re.compile(r"test (\S+) \.\.\. ok\b")
PASSED_COUNT = re.compile(r"^test result: \w+\. (\d+) passed", re.MULTILINE)
# RocksDB's write-ahead logs have a number as their name. Without dev.toml, the next `roost dev --fresh` would refuse
# the folder, because it could not tell that the logs are its own.
KEPT = re.compile(r"(?!\d+\.).+\.log(\.before)?|dev\.toml")
# Seconds to wait for the end of a command's output, which a process that it left behind may keep open.
OUTPUT_TIMEOUT = 10


def entries(folder: Path) -> Iterator[Path]:
    """Yields all that is below `folder`, a folder after its contents. Enters neither links nor mounted file systems."""
    with contextlib.suppress(OSError):
        for path in list(folder.iterdir()):
            if not path.is_symlink() and path.is_dir() and not path.is_mount():
                yield from entries(path)
            yield path


def is_locked(file: Path) -> bool:
    try:
        with file.open() as opened:
            fcntl.flock(opened, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False


def remove(folder: Path, *, keeps_logs: bool) -> None:
    """Empties `folder`, unless a node runs in it.

    Such a node belongs to a cluster that several tests share, or was left by an aborted run. The harness finds and
    stops the latter by its `roost.pid`.
    """
    paths = [] if folder.is_symlink() else list(entries(folder))
    if any(path.name == "roost.pid" and is_locked(path) for path in paths):
        return
    for path in [*paths, folder] if paths else []:
        with contextlib.suppress(OSError):
            if path.is_dir() and not path.is_symlink():
                path.rmdir()
            elif not (keeps_logs and KEPT.fullmatch(path.name)):
                path.unlink()


def remove_leftovers(root: Path) -> None:
    """Deletes the folders that earlier runs have left in `root`, with their logs."""
    for folder in root.glob("*/"):
        remove(folder, keeps_logs=False)


def recorded(record: Path) -> list[tuple[str, Path]]:
    """Returns each recorded folder with the name of its test."""
    # What follows the last newline is still being written.
    lines = record.read_text().split("\n")[:-1] if record.exists() else []
    return [(test, Path(folder)) for test, _, folder in (line.partition("\t") for line in lines)]


def remove_as_tests_pass(record: Path, output: Iterable[str]) -> None:
    passed = set()
    for line in output:
        if verdict := PASSED_TEST.match(line):
            passed.add(verdict[1])
            folders = recorded(record)
            needed = {folder for test, folder in folders if test not in passed}
            for folder in {folder for test, folder in folders if test == verdict[1]} - needed:
                remove(folder, keeps_logs=True)


def remove_recorded(record: Path) -> None:
    """Deletes the remaining data of a program whose tests have all passed."""
    for _, folder in recorded(record):
        remove(folder, keeps_logs=True)


def echoed(lines: Iterable[str], counts: list[int]) -> Iterator[str]:
    """Prints and yields the lines, and appends each program's number of passed tests to `counts`."""
    for line in lines:
        counts += map(int, PASSED_COUNT.findall(line))
        print(line, end="", flush=True)
        yield line


def run(command: list[str]) -> int:
    with tempfile.NamedTemporaryFile(prefix="roost-scratch-") as file:
        record = Path(file.name)
        environment = os.environ | {RECORD_VARIABLE: file.name}
        process = subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True, errors="replace")
        counts: list[int] = []
        output = echoed(process.stdout or [], counts)
        reader = threading.Thread(target=remove_as_tests_pass, args=(record, output), daemon=True)
        reader.start()
        status = process.wait()
        reader.join(OUTPUT_TIMEOUT)
        if status == 0:
            remove_recorded(record)
            if counts and not any(counts):
                sys.exit("error: no test has run; check the filter")
        return status


if __name__ == "__main__":
    try:
        sys.exit(run(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit("interrupted")
