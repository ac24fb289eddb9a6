"""Follows the quickstart and the guides in the index's order, in one shell and on one hub.

Usage: guides.py ROOST FOLDER, where FOLDER contains only the `roost-data` of a new, running `roost dev`.

Every `sh` and `python` block runs unless its fence has an attribute, such as `no_run`. The hub's address replaces
127.0.0.1. Each command must succeed, and `EXPECTED` adds what the surrounding text says about it.
"""

import contextlib
import json
import os
import re
import select
import shlex
import shutil
import signal
import subprocess
import sys
import textwrap
import time
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
HANG_SECONDS = 120
CURL_TIMED_OUT = 28


@dataclass(frozen=True)
class Expect:
    prints: str = ""  # a regular expression; its named groups become variables of later blocks
    status: int = 0
    background: bool = False  # the reader leaves it running in another terminal
    repeat: bool = False  # it depends on background work, so it runs until it passes
    others_print: tuple[str, ...] = ()  # new output of background commands
    before: tuple[str, ...] = ()  # what the text tells the reader to do first; each command runs until it passes


# By page, then by a regular expression for the command. The first match applies.
EXPECTED = {
    "quickstart": {
        "device.py": Expect("sent 21.5", background=True),
        "backend.py": Expect(
            "desired interval 2.*queued heat.*reboot returned 200",
            others_print=("interval 2", "message heat", "method reboot"),
        ),
        "read_events.py": Expect('2/0 thermostat-1 {"temperature": 21.5}', background=True),
    },
    "telemetry": {
        "--max-time": Expect("thermostat-1", status=CURL_TIMED_OUT, repeat=True),
        "monitor-events": Expect("kitchen"),
        "roost lag": Expect("billing.*checkpoint"),
    },
    "history": {"--latest|/series": Expect("temperature")},
    "measurements": {
        "set temperature --unit": Expect("per freezer.*dewTemp"),
        "fleet --measurement": Expect("21.5 °C.*13.3 °C.*ice.*meat", repeat=True),
        "alarm list": Expect(r"(?=.*\bice\b).*-6.5", repeat=True),
        "roost telemetry": Expect("shop-gateway,meat,.*,-19"),
        "--add": Expect("probe2 as bottom.*12.9 °C"),
    },
    "reports": {
        "measurement set": Expect(r"readings\[\*\]\.kwh +2\b"),
        "--by device": Expect("(?=.*submeter-2).*unreadable messages.*submeter-3"),
        "decoder set": Expect("decodes 1 of 1"),
        "--csv|/readings": Expect(r"2026-02-01T00:00:00\+01:00,north,2703\.5,2,0,true"),
        "--by site": Expect(r"2026-03-01T00:00:00\+01:00 +south +442\.1 +1 +0 +yes"),
        "--device submeter-3": Expect(r"2026-03-30T00:00:00\+02:00 +45360\.6 +47\.6"),
    },
    "long-term-history": {
        "measurement set": Expect("in steps of 5m.*17660 kWh"),
        "measurement list": Expect("heat.*2025-01-01", repeat=True),
        "roost report": Expect(r"2025-03-01\S+ +1240 +1 +0 +yes.*2026-03-01\S+ +1054 +1 +0 +yes"),
    },
    "customers": {
        "^as_acme query": Expect(r"boiler-1.*boiler-2.*\(2 rows\)"),
        "job list": Expect("limited to the devices of acme", status=1),
        "globex\"}'$": Expect("customerSince"),
    },
    "fleet": {
        "--sort": Expect(r"room-3.*23\.5.*room-2.*room-1"),
        "--list-fields": Expect("humidity"),
        "--csv": Expect(r"room-1,[^\n]*,21\.5,"),
    },
    "kafka": {
        "^kcat.*%h": Expect("iothub-connection-device-id="),
        "^kcat": Expect(r"\d/\d+ \S+ {"),
        "read_kafka.py": Expect(r"\d/\d+ b'"),
        "--format java": Expect("sasl.jaas.config=.*SharedAccessKeyName=analytics"),
        "group (list|show)": Expect("analytics.*Empty"),
    },
    "twins": {
        "PATCH": Expect(others_print=("interval 3",)),
        "roost query": Expect(r"thermostat-1\D+10\b", repeat=True),
    },
    "cloud-to-device": {
        "heat": Expect(others_print=("message heat",)),
        "c2d feedback": Expect("Success +thermostat-1 +42", background=True),
        "dead-letters": Expect("(?i)expired", repeat=True),
    },
    "direct-methods": {"reboot": Expect("rebooting")},
    "file-upload": {"upload.py|files list": Expect("thermostat-1/LICENSE")},
    "jobs": {
        "--dry-run": Expect("thermostat-1, valve-1"),
        "job list": Expect("scheduled", repeat=True),
        "job cancel": Expect("cancelled"),
        "interval-30": Expect("1 succeeded", others_print=("interval 30",)),
    },
    "firmware": {
        "firmware.py": Expect("10 devices are connected", background=True),
        "roll_out fw-2.0": Expect(others_print=tuple(f"pump-{number} runs 2.0" for number in range(10))),
        "roll_out fw-2.1": Expect(
            r'2 of 2 devices have failed, more than 5%\. pump-\d: reported fw.state = "failed", fw.error = "the self',
            status=1,
            others_print=("stays at 2.0: the self-test failed",),
        ),
        # The bad firmware reached only its first wave, so eight pumps need no attempt.
        "job devices": Expect(r"(?=(.*completed +0\b){8})" + ".*".join(f"pump-{number}" for number in range(10))),
    },
    "alarms": {
        "list --rule too-warm": Expect(r"fridge-1.*temperature = 9\.5", repeat=True),
        "alarm ack": Expect("by policy iothubowner"),
        "alarm history": Expect("conditionCleared.*policy iothubowner", repeat=True),
        "--dry-run": Expect("would have raised 1 alarm for 2 messages", repeat=True),
        "alarm unjudged": Expect("fridge-1.*9,5", repeat=True),
        "alarm clear": Expect("cleared", repeat=True),
        "alarm mutes": Expect("fridge-1.*Defrosting", repeat=True),
        "list --rule valves": Expect("valve-1", repeat=True),
        "rule list": Expect("critical .* for 5m.*valves +15m"),
    },
    "configurations": {
        "list": Expect(r"base +0 +12 +12\b", repeat=True),
        "explain": Expect("north +10 +base", repeat=True),
    },
    "tunnels": {
        "^roost agent": Expect("connected"),
        "curl http:": Expect("layer.json", repeat=True),
        "tunnel list": Expect("kiosk-1"),
        "/streams/web": Expect("iothub-streaming-is-accepted: True"),
        "echo-backend.js": Expect("echoed hello"),
    },
    "device-certificates": {
        "renew-certificate": Expect("CN ?= ?meter-7"),
        "ca issued": Expect("meter-7"),
    },
    "provisioning": {
        "enrollment create": Expect(r"host +(?P<HOST>\S+)\nid scope +(?P<ID_SCOPE>\S+)"),
        "derive-key": Expect(r"(?P<KEY>\S{43}=)"),
        "ProvisioningDeviceClient": Expect(r"{'interval': 30, '\$version'"),
        "registration list": Expect("boiler-7"),
    },
    "iot-edge": {
        "configuration list": Expect(r"filter +20 +1 +1\b.*plant +10 +1 +1\b", repeat=True),
        "explain": Expect("(?=.*plant)(?=.*filter)"),
    },
    "plug-and-play": {
        "commands/reboot": Expect("x-ms-command-statuscode: 200"),
        "monitor-events": Expect(background=True),
    },
    "plain-mqtt": {
        "create lamp-1": Expect(r"password +(?P<LAMP_PASSWORD>\S+)"),
        "create app": Expect(r"password +(?P<APP_PASSWORD>\S+)"),
        "mosquitto_sub": Expect(background=True),
        "mosquitto_pub": Expect(repeat=True, others_print=('tele/lamp-1/STATE {"POWER":"ON"}',)),
    },
    "routing": {"^find": Expect(r"(?i)archive/\S+\.json", repeat=True), "test warm": Expect("warm +true")},
    "dashboard": {"roost dashboard": Expect("http://")},
    "undo": {
        "--only twins --dry-run": Expect("update thermostat-1: desired"),
        "--missing --dry-run": Expect("valve-1"),
        "--list files": Expect("manuals/license.txt"),
    },
}


def pages():
    index = (ROOT / "docs/README.md").read_text()
    guides = re.findall(r"^\| \[.*?\]\((guides/.*?)\)", index, re.MULTILINE)
    assert len(guides) == len(list(ROOT.glob("docs/guides/*.md"))), guides
    return [ROOT / "docs" / page for page in ["start/quickstart.md", *guides]]


def split_commands(block):
    """Yields each group of lines that bash parses as a complete command."""
    command = ""
    for line in block.splitlines(keepends=True):
        command += line
        if not line.endswith("\\\n") and not subprocess.run(["bash", "-nc", command], capture_output=True).stderr:
            if command.strip() and not command.startswith("#"):
                yield command.strip()
            command = ""
    assert not command, f"incomplete command: {command}"


def skipped_blocks(text):
    """Returns the first line of each block that `commands` leaves out."""
    return [line.strip() for line in re.findall(r"```(?:sh|python) .*\n(.*)", text)]


def commands(text):
    for language, block in re.findall(r"```(sh|python)\n(.*?) *```", text, re.DOTALL):
        code = textwrap.dedent(block)
        if language == "python":
            yield "python -c " + shlex.quote(f"import os; globals().update(os.environ)\n{code}")
        else:
            yield from split_commands(code)


class Shell:
    """A bash process that writes each command's output to a separate file.

    `launcher` may start it on another machine, where `folder` must be the home folder.
    """

    def __init__(self, folder, launcher=()):
        self.logs = folder / "output"
        self.logs.mkdir()
        self.count = 0
        self.background_logs = []
        environment = {
            "HOME": str(folder),
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "NODE_PATH": os.environ.get("NODE_PATH", ""),
            "PYTHONUNBUFFERED": "1",
        }
        self.process = subprocess.Popen(
            [*launcher, "bash", "--norc"],
            cwd=folder,
            env=environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        # Stops the background commands even if this script is killed.
        self.run("trap 'kill -KILL -- -$$' EXIT; set -o pipefail")
        # HTTP errors fail the command, and `Expect.repeat` replaces the reader's pauses.
        self.run('curl() { command curl -sS --fail-with-body "$@"; }; sleep() { :; }')

    def close(self):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def run(self, command):
        """Returns the command's exit status and output file."""
        self.count += 1
        log = self.logs / str(self.count)
        line = f"{{ {command}\n}} </dev/null >~/output/{self.count} 2>&1; echo $?"
        print(line, file=self.process.stdin, flush=True)
        ready, _, _ = select.select([self.process.stdout], [], [], HANG_SECONDS)
        assert ready, f"{command} hangs:\n{log.read_text()}"
        return int(self.process.stdout.readline()), log

    def check(self, command, expect):
        offsets = {log: log.stat().st_size for log in self.background_logs}
        status, log = self.run(f"{{ {command}\n}} &" if expect.background else command)
        background = expect.background or re.search(r"&\s*(#.*)?$", command)
        if background:
            self.background_logs.append(log)
        deadline = time.monotonic() + HANG_SECONDS
        while True:
            output = log.read_text(errors="replace")
            others = "".join(path.read_bytes()[start:].decode(errors="replace") for path, start in offsets.items())
            match = re.search(expect.prints, output, re.DOTALL)
            passed = match and status == expect.status
            if passed and all(text in others for text in expect.others_print):
                break
            may_pass = (passed or background or expect.repeat) and time.monotonic() < deadline
            assert may_pass, f"{command}\n{expect}\nstatus {status}:\n{output}\nin the background:\n{others}"
            time.sleep(0.1)
            if expect.repeat:
                status, log = self.run(command)
        for name, value in match.groupdict().items():
            self.run(f"export {name}={shlex.quote(value)}")


def follow(shell, texts, expectations, adapt):
    """Runs the commands of each (page name, text), as `adapt` rewrites them."""
    unused = {(page, pattern) for page, patterns in expectations.items() for pattern in patterns}
    for page, text in texts:
        expected = expectations.get(page, {})
        for command in commands(text):
            print(f"{page}: {command.splitlines()[0]}", flush=True)
            pattern = next((pattern for pattern in expected if re.search(pattern, command)), None)
            unused.discard((page, pattern))
            expect = expected.get(pattern, Expect())
            for step in expect.before:
                shell.check(adapt(step), Expect(repeat=True))
            shell.check(adapt(command), expect)
    assert not unused, f"no command matches {unused}"


def main():
    binary, folder = (Path(argument).resolve() for argument in sys.argv[1:])
    (folder / "roost").symlink_to(binary)
    # Copies, because a guide may write to them. The SDKs come from the tests' environments.
    shutil.copy(ROOT / "LICENSE", folder)
    shutil.copytree(ROOT / "examples", folder / "examples", ignore=shutil.ignore_patterns("venv", "node_modules"))
    address = json.loads((folder / "roost-data/dev.json").read_text())["hostname"]
    with contextlib.closing(Shell(folder)) as shell:
        # Test clusters emit change events, which a reader's hub does not.
        shell.check("./roost hub set events= limits.feedback_batch_seconds=1", Expect())
        texts = [(page.stem, page.read_text()) for page in pages()]
        follow(shell, texts, EXPECTED, lambda command: command.replace("127.0.0.1", address))
        shell.check("cmp LICENSE copy.txt", Expect())
        # All pumps are back at the good firmware, and the wrong job was undone.
        pumps = "SELECT COUNT() AS n FROM devices WHERE properties.desired.fw.version = '2.0'"
        shell.check(f'roost query "{pumps}"', Expect(r"\b10\b"))
        shell.check("roost twin show thermostat-1", Expect(r'desired.*"interval": 10\b.*reported'))


if __name__ == "__main__":
    main()
