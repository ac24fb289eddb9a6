"""The Kafka consumers: besides reading every event, they must commit it, and never fall behind a commit."""

import time
from collections import Counter

from adapters import Adapter
from clients import MARKER_DEVICES, Reader, Row, Shared, repeat, run_all, unique_text
from hub import KAFKA_PORT, Failure

MEMBERS = 2


class KafkaGroup(Reader):
    """The members of a new group. The row's transport is the group's protocol."""

    def __init__(self, row: Row, adapter: Adapter, shared: Shared) -> None:
        super().__init__(row, adapter, shared)
        # The next offset to read and the highest acknowledged commit, by partition.
        self.positions: Counter[int] = Counter()
        self.commits: Counter[int] = Counter()
        adapter.observers[self.name] = self.observe

    def observe(self, event: str, text: str) -> None:
        if event not in ("fetched", "committed"):
            return
        partition, offset = map(int, text.split())
        if offset < self.commits[partition]:
            fault = f"the {event} offset of partition {partition} is {offset}, after commit {self.commits[partition]}"
            self.adapter.receive({"event": "fault", "name": self.name, "text": fault})
        elif event == "committed":
            self.commits[partition] = offset
        else:
            self.positions[partition] = max(self.positions[partition], offset + 1)

    async def open(self, token_seconds: int | None) -> None:
        hub = self.shared.hub
        self.positions.clear()
        self.commits.clear()
        settings = {
            "bootstrap.servers": f"{hub.host}:{KAFKA_PORT}",
            "security.protocol": "SASL_SSL",
            "sasl.mechanism": "PLAIN",
            "group.id": f"{self.name}-{time.time_ns()}",
            "group.protocol": self.row.transport,
            "enable.auto.commit": "false",
            # With this, a reset shows as a fetch below a commit.
            "auto.offset.reset": "earliest",
        }
        topic = hub.event_hub.rpartition("EntityPath=")[2]
        for _ in range(MEMBERS):
            await self.request_open(connection_string=hub.event_hub, topic=topic, settings=settings)
        await self.check()

    async def send(self, device: str) -> None:
        text = unique_text(device)
        await self.backend.send_batch(device, [text])
        self.shared.acknowledged.add(text)

    async def work(self) -> None:
        """Gives the members something to commit, whichever devices take part."""
        await run_all(*(repeat(self.send, device) for device in MARKER_DEVICES))

    async def check(self) -> None:
        self.check_no_fault()
        await super().check()
        await self.retry("commits", self.check_commits)
        self.check_no_fault()

    async def check_commits(self) -> None:
        if self.commits != self.positions:
            raise Failure(f"{dict(self.commits)} are not the positions {dict(self.positions)}")

    def check_no_fault(self) -> None:
        if faults := self.adapter.events["fault", self.name]:
            raise Failure(min(faults))
