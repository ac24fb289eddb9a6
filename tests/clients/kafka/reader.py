"""A client's process.

It finds its settings in `Hub.environment`, or in `java.properties` or `librdkafka.properties` in its working folder.
It commits and leaves its group on SIGTERM, and prints these lines, with tabs between the fields:

    event PARTITION OFFSET MILLISECONDS KEY NAME=VALUE,… BODY
    assigned|revoked MILLISECONDS PARTITION                      only Java and confluent-kafka
"""

import contextlib
import functools
import signal
import subprocess
import threading
import time
from pathlib import Path

from dev_cluster import until
from hub import PARTITIONS, TIMEOUT, Event


@functools.cache
def command(client):
    return subprocess.check_output([Path(__file__).with_name("client"), client], text=True).splitlines()


class Reader:
    def __init__(self, hub, client, group, settings=(), arguments=(), start="earliest"):
        self.client, self.events, self.changes = client, [], []
        folder = hub.folder / group / client
        folder.mkdir(parents=True, exist_ok=True)
        for kind, access in hub.settings.items():
            lines = [access, f"group.id={group}", f"auto.offset.reset={start}", *settings, ""]
            (folder / f"{kind}.properties").write_text("\n".join(lines))
        self.log = (folder / "log").open("a", buffering=1)
        options = {"cwd": folder, "env": hub.environment(group, start), "stdout": subprocess.PIPE, "stderr": self.log}
        self.process = subprocess.Popen([*command(client), *arguments], text=True, **options)
        self.parser = threading.Thread(target=self.parse)
        self.parser.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()
        self.log.close()

    def parse(self):
        for line in self.process.stdout:
            match line.removesuffix("\n").split("\t"):
                case ["event", partition, offset, at, key, headers, body]:
                    pairs = [pair for pair in headers.split(",") if not pair.startswith(("iothub-", "roost-"))]
                    properties = dict(pair.split("=", 1) for pair in pairs)
                    self.events.append(Event(int(partition), int(offset), int(at), key, properties, body))
                case ["assigned" | "revoked" as kind, at, partition]:
                    self.changes.append((int(at), kind == "assigned", int(partition)))
                case _:
                    self.log.write(line)

    def expect(self, events):
        """Waits until the client has read exactly `events`, in the order of each partition."""
        # The comparison says more than the timeout.
        with contextlib.suppress(AssertionError):
            until("the events", lambda: len(self.events) >= len(events) or not self.parser.is_alive(), TIMEOUT)
        read, expected = (sorted(both, key=lambda event: event.partition) for both in [self.events, events])
        for one, other in zip(read, expected, strict=False):
            assert one == other, f"{self.client} read {one!s:.200}, and AMQP {other!s:.200}"
        assert len(read) == len(expected), f"{self.client} read {len(read)} events, and AMQP {len(expected)}"

    def wait(self):
        status = self.process.wait(TIMEOUT)
        self.parser.join()
        # A JVM reports the signal even after an orderly shutdown.
        assert status in (0, 128 + signal.SIGTERM), f"{self.client} exited with {status}"

    def stop(self):
        self.process.terminate()
        self.wait()

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.parser.join()
        self.changes += [(int(time.time() * 1000), False, partition) for partition in PARTITIONS]
