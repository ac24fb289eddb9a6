"""What all targets have in common: a process, its certificate, and the description of its endpoint."""

import ctypes
import os
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

USER, PASSWORD, WRONG = "roost", "correct-horse", "wrong-battery"
# Every target that has a limit refuses a message above this.
MAX_BYTES = 50_000
PR_SET_PDEATHSIG = 1


class Missing(Exception):
    """A program is not installed."""


def program(name: str, *more: Path) -> str:
    folders = [*map(str, more), os.environ["PATH"], "/usr/sbin"]
    found = shutil.which(name, path=os.pathsep.join(folders))
    if not found:
        raise Missing(name)
    return found


def fault(change: dict, error: str, reason: str) -> dict:
    """A wrong setting, with the `lastKnownError` and a part of the reason that it must give."""
    return {"change": change, "error": error, "reason": reason}


def arrival(device: str, body: str, properties: dict) -> dict:
    return {"device": device, "body": body, "properties": properties}


class Target:
    # The list of the routing document.
    kind: str
    # Whether it holds each message once, however often the hub sends it.
    once = False
    # Whether what it has acknowledged outlives SIGKILL. If not, `down` pauses it.
    durable = True
    refuses_large = True
    user: str | None = None
    environment: dict = {}

    def __init__(self, folder: Path, host: str, pki: Path):
        self.folder, self.host, self.pki = folder, host, pki
        self.port = self.free_port()
        self.ca, self.certificate, self.key = (
            shutil.copy(pki / name, folder) for name in ("ca.pem", "server.pem", "server-key.pem")
        )
        self.process = None

    def free_port(self) -> int:
        with socket.create_server((self.host, 0)) as probe:
            return probe.getsockname()[1]

    def command(self) -> list:
        raise NotImplementedError

    def endpoint(self) -> dict:
        raise NotImplementedError

    def read(self) -> list[dict]:
        """Everything that has arrived, in the target's order."""
        raise NotImplementedError

    def faults(self) -> list[dict]:
        return []

    def prepare(self) -> None:
        """Creates the table, queue or bucket. Called until it succeeds."""

    def describe(self) -> dict:
        facts = {"kind": self.kind, "once": self.once, "refusesLarge": self.refuses_large}
        return facts | {"endpoint": self.endpoint(), "faults": self.faults()}

    def trust(self) -> dict:
        return {"caCertificate": Path(self.ca).read_text()}

    def begin(self) -> None:
        self.start()
        self.until(self.prepare)

    def start(self) -> None:
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(
                self.command(),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.folder,
                user=self.user,
                env=os.environ | self.environment,
                start_new_session=True,
                preexec_fn=lambda: ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL),
            )
        self.until(lambda: socket.create_connection((self.host, self.port)).close())

    def until(self, attempt: Callable[[], None]) -> None:
        deadline = time.monotonic() + 180
        while True:
            try:
                return attempt()
            except Exception as error:
                if time.monotonic() > deadline or self.process.poll() is not None:
                    raise RuntimeError((self.folder / "log").read_text()[-3000:]) from error
                time.sleep(0.1)

    def kill(self) -> None:
        if self.process and self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()

    def down(self) -> None:
        self.kill() if self.durable else os.killpg(self.process.pid, signal.SIGSTOP)

    def up(self) -> None:
        self.start() if self.durable else os.killpg(self.process.pid, signal.SIGCONT)
