"""The process of an adapter: its requests, its events and its log."""

import asyncio
import contextlib
import itertools
import json
import subprocess
import sys
from collections import defaultdict
from collections.abc import Callable
from datetime import datetime
from pathlib import Path

from hub import Failure, Hub

POLL_SECONDS = 0.2
MAX_LINE_BYTES = 1 << 24
# The exit status of a script whose client cannot be installed.
UNAVAILABLE = 77


def install(sdk: str) -> list[str]:
    """Installs an SDK's adapter unless it is in the cache, and returns its command.

    Exits if that fails, except that the command for C# is empty without .NET.
    """
    done = subprocess.run([Path(__file__).with_name("adapter"), sdk], stdout=subprocess.PIPE, text=True)
    if done.returncode and not (done.returncode == UNAVAILABLE and sdk.startswith("csharp")):
        sys.exit(done.returncode)
    return done.stdout.splitlines()


class Adapter:
    """A process that hosts the clients of one SDK. It can be stopped and started again."""

    def __init__(self, command: list[str], hub: Hub, log: Path) -> None:
        self.command, self.environment = command, hub.client_environment(for_java=command[0] == "java")
        self.log_path = log
        log.write_text("")
        self.process: asyncio.subprocess.Process | None = None
        self.output: asyncio.Future | None = None
        self.request_ids = itertools.count()
        self.responses: dict[int, asyncio.Future[str | None]] = {}
        # The texts of the events since the last start, by event and name.
        self.events: defaultdict[tuple[str, str], set[str]] = defaultdict(set)
        # Functions that get each event of a name and its text, in order.
        self.observers: dict[str, Callable[[str, str], None]] = {}
        # The log of the current situation.
        self.recent: list[str] = []

    def log(self, text: str) -> None:
        self.recent.append(text)
        with self.log_path.open("a") as file:
            print(datetime.now().strftime("%H:%M:%S.%f")[:-3], text, file=file)

    def is_running(self) -> bool:
        return self.output is not None and not self.output.done()

    async def start(self) -> None:
        """Starts a new process, in place of any earlier one."""
        await self.stop()
        self.events.clear()
        self.log("starting the adapter")
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        self.process = await asyncio.create_subprocess_exec(
            *self.command, **pipes, env=self.environment, limit=MAX_LINE_BYTES
        )
        self.output = asyncio.gather(self.read(self.process.stdout), self.read(self.process.stderr))

    async def stop(self) -> None:
        if self.process:
            with contextlib.suppress(ProcessLookupError):
                self.process.kill()
            await asyncio.gather(self.process.wait(), self.output)
        self.process = self.output = None

    async def read(self, stream: asyncio.StreamReader) -> None:
        async for data in stream:
            text = data.decode(errors="replace").rstrip()
            if text.startswith('{"') and stream is self.process.stdout:
                self.receive(json.loads(text))
            else:
                self.log(text)

    def receive(self, line: dict) -> None:
        if "event" in line:
            self.events[line["event"], line["name"]].add(line["text"])
            if line["event"] in ("status", "reopened", "fault"):
                self.log(f"{line['name']}: {line['event']} {line['text']}")
            if observer := self.observers.get(line["name"]):
                observer(line["event"], line["text"])
        elif response := self.responses.pop(line["id"], None):
            response.set_result(line.get("error"))

    async def request(self, op: str, name: str, **fields: object) -> None:
        """Waits for the response without a limit. Raises `Failure` for an error, and if the process exits."""
        if not self.is_running():
            raise Failure("the adapter has exited")
        request_id = next(self.request_ids)
        response = self.responses[request_id] = asyncio.get_running_loop().create_future()
        self.process.stdin.write(json.dumps({"id": request_id, "op": op, "name": name, **fields}).encode() + b"\n")
        await asyncio.wait([response, self.output], return_when=asyncio.FIRST_COMPLETED)
        if error := response.result() if response.done() else "the adapter has exited":
            self.log(f"{fields.get('device', name)}: {op} failed: {error}")
            raise Failure(error)

    async def event(self, event: str, name: str, texts: set[str]) -> None:
        """Waits for an event with one of `texts`."""
        while texts.isdisjoint(self.events[event, name]):
            await asyncio.sleep(POLL_SECONDS)
