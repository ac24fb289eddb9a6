#!/usr/bin/env python3
"""Runs `roost-load fleet` on a new hub of three nodes. All further arguments go to it."""

import argparse
import subprocess
from pathlib import Path

from dev_hub import new_hub


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("binaries", type=Path, help="folder with roost and roost-load")
    arguments, further = parser.parse_known_args()
    with new_hub(arguments.binaries) as hub:
        command = [str(arguments.binaries / "roost-load"), "fleet", "--data", str(hub.system.folder), *further]
        raise SystemExit(subprocess.call(command))


if __name__ == "__main__":
    main()
