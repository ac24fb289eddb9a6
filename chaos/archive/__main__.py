"""Archives the hub of `ROOST_CONNECTION_STRING` during a scenario.

    python chaos/archive BINARY FOLDER NODE

Prints a line once the base is stored. When standard input ends, checks that this base and the log give the hub's rows.
"""

import shutil
import sys
from pathlib import Path

from follower import Follower


def main() -> None:
    binary, folder, node = sys.argv[1:]
    target = Path(folder) / "archive"
    shutil.rmtree(target, ignore_errors=True)
    target.mkdir()
    log = target.with_suffix(".log")
    with Follower(binary, str(target), log, ["--via", node], ["--interval", "250ms"]) as follower:
        follower.wait_for(0)
        print("ready", flush=True)
        sys.stdin.read()
        rows = follower.compare()
        assert len(list(target.glob("*/base-*"))) == 1, f"the log has a gap:\n{log.read_text()[-3000:]}"
        print(f"the archive restores all {rows} rows", file=sys.stderr)


main()
