#!/usr/bin/env python3
"""Runs the scenarios of `roost-load fleet`, each on a new hub, and prints their results as tables."""

import re
import subprocess
import sys
from pathlib import Path

from dev_hub import new_hub, parse_arguments, print_head, print_row
from results import MISSED_GOAL

FAILURES = ["pause", "twin-reads", "cold-start", "move", "rolling-restart", "deleted-policy", "expired-tokens"]
RUSHES = ["message-rush", "connect-rush"]
# The rows for the scenario `kill`, and the patterns of their results.
KILL_ROWS = {
    "all devices are back after": r"all are back ([\d.]+ s)",
    "wait of bystanders": r"bystanders wait (.*) \(goal",
    "peak memory of a survivor": r"memory peaks at (.*) \(goal",
    "growth of the longest log": r"log grows by (.*) \(goal",
    "bystanders disconnected": r"(\d+) bystanders disconnected \(goal",
    "messages left unacknowledged": r"(\d+) messages still unacknowledged",
    "messages stored": r"(\d+) messages stored",
}


def run(binaries: Path, scenario: str, devices: int, *options: str) -> str:
    """Returns the output of a scenario, which is also logged."""
    with new_hub(binaries, nodes=4 if scenario == "move" else 3) as hub:
        command = [str(binaries / "roost-load"), "fleet", "--data", str(hub.system.folder), "--devices", str(devices)]
        command += ["--scenario", *scenario.split(), *options]
        output = subprocess.run(command, stdout=subprocess.PIPE, text=True).stdout
    print(f"{scenario}:\n{output}", file=sys.stderr, flush=True)
    return output


def find(pattern: str, output: str) -> str:
    return ", ".join(re.findall(pattern, output, re.MULTILINE))


def missed_goals(output: str) -> str:
    """Returns the goals that a run has missed, or that it did not get as far as checking them."""
    return find(r"^MISSED (.*)", output) if re.search(r"^(met|MISSED) ", output, re.MULTILINE) else "the run has failed"


def report_misses(outputs: dict[str, str]) -> bool:
    """Prints a line for each scenario that has failed a check, and returns whether all have passed."""
    misses = {scenario: missed for scenario, output in outputs.items() if (missed := missed_goals(output))}
    for scenario, missed in misses.items():
        print(f"\n**`{scenario}` has failed a check:** {missed}.")
    return not misses


def million(binaries: Path, quick: bool) -> bool:
    devices = 5_000 if quick else 1_000_000
    output = run(binaries, "kill", devices, *(["--quick"] if quick else []))
    if not find(r"^(met|MISSED) ", output):
        raise SystemExit("the run has failed")
    print_head(f"`kill` with {devices:,} devices", "result")
    print_row("attaching", find(r"attached in (.*), client", output))
    print_row("idle", find(r"[\d.]+ KiB a device", output))
    print_row(find(r"^(at \d+ messages/s):", output), find(r"^at \d+ messages/s: (.*), client", output))
    for name, pattern in KILL_ROWS.items():
        print_row(name, find(pattern, output))
    return report_misses({"kill": output})


def scenarios(binaries: Path, quick: bool) -> bool:
    gateway_devices, sockets = (3_000, 1_000) if quick else (100_000, 20_000)
    outputs = {}
    print_head("scenario", "devices", "all are back after", "longest wait of a bystander")
    for scenario, devices in [*((name, gateway_devices) for name in FAILURES), ("kill --over mqtt", sockets)]:
        output = outputs[scenario] = run(binaries, scenario, devices, "--quick")
        back = "none leaves" if scenario == "move" else find(r"all are back ([\d.]+ s)", output)
        wait = find(r"bystanders wait .* longest ([\d.]+ s)", output)
        print_row(f"`{scenario}`", f"{devices:,}", back, wait or "–")
    print_head("scenario", "peak", "completed in the rush")
    for scenario in RUSHES:
        output = outputs[scenario] = run(binaries, scenario, min(gateway_devices, 10_000), "--quick")
        completed = find(r"in the rush, (\d+ % of the peak)", output)
        print_row(f"`{scenario}`", find(r"^peak: (\d+ \S+)", output), completed)
    return report_misses(outputs)


def main() -> None:
    parts = {"million": million, "scenarios": scenarios}
    binaries, chosen, quick = parse_arguments(__doc__, list(parts))
    goals_met = [parts[part](binaries, quick) for part in chosen]
    raise SystemExit(0 if all(goals_met) else MISSED_GOAL)


if __name__ == "__main__":
    main()
