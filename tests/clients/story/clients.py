"""The three kinds of client: what each does during a situation, and what it must do afterwards."""

import asyncio
import contextlib
import itertools
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from adapters import POLL_SECONDS, Adapter
from hub import Backend, Failure, Hub

# Enough devices to have one in each of the four partitions.
MARKER_DEVICES = [f"marker-{number}" for number in range(16)]
GROUP_SIZE = 200
# A group's devices that send during a situation. All of them are checked after it.
GROUP_SENDERS = 3
SEND_INTERVAL = 3
RETRY_DELAY = 2
# A device that is reconnecting misses a patch, so the story sends another after this many seconds.
PATCH_TIMEOUT = 10
# The Java SDK can mistake the first acknowledgement after a reconnection for that of its twin subscription, and then
# never completes that send (`AmqpsSessionHandler.onMessageAcknowledged`).
SEND_TIMEOUT = 30

text_numbers = itertools.count()


def unique_text(device: str) -> str:
    return f"{device} {next(text_numbers)}"


@dataclass
class Shared:
    """What all clients of a run have in common."""

    hub: Hub
    # The telemetry that the hub has acknowledged.
    acknowledged: set[str] = field(default_factory=set)
    disabled: set[str] = field(default_factory=set)
    # Why clients have failed the checks that the current situation makes itself.
    failures: dict[Client, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Row:
    """A row of the table: an SDK and one of its transports."""

    name: str
    sdk: str
    title: str
    transport: str

    @property
    def kind(self) -> str:
        return self.sdk.split("-")[1]


class Client:
    def __init__(self, row: Row, adapter: Adapter, shared: Shared) -> None:
        self.row, self.name, self.adapter, self.shared = row, row.name, adapter, shared
        self.backend = Backend(shared.hub)
        # The identities that the client needs.
        self.devices: list[str] = []
        self.certificate = shared.hub.certificate if row.kind == "certificate" else None
        # The unfinished steps of `open` or `check`, each with its last error.
        self.pending: dict[str, str] = {}
        # The call of `open` that a situation has made.
        self.opening: asyncio.Task[None] | None = None

    async def open(self, token_seconds: int | None) -> None:
        raise NotImplementedError

    async def work(self) -> None:
        """Makes light traffic until it is cancelled."""

    async def check(self) -> None:
        """Returns when the client has done everything that it must do after a situation."""
        raise NotImplementedError

    def unfinished_steps(self) -> list[str]:
        return [f"{step}: {error}" for step, error in self.pending.items()]

    async def request_open(self, **fields: object) -> None:
        self.pending["open"] = "no response"
        await self.adapter.request("open", self.name, transport=self.row.transport, **fields)
        del self.pending["open"]

    async def retry(self, step: str, attempt: Callable[[], Awaitable[None]]) -> None:
        """Repeats an operation until it succeeds, as an application would."""
        self.pending[step] = "no response"
        while True:
            try:
                await attempt()
                break
            except Failure as error:
                self.pending[step] = str(error)
                if not self.adapter.is_running():
                    raise
                await asyncio.sleep(RETRY_DELAY)
        del self.pending[step]

    async def deliver(self, op: str, device: str, send: Callable[[str, str], Awaitable[None]], host: Adapter) -> None:
        """Sends a method, patch or message to a device, and waits until `host` reports that the device got it."""
        texts: set[str] = set()
        step = f"{op} to {device}"

        async def attempt() -> None:
            texts.add(text := unique_text(device))
            await send(device, text)
            self.pending[step] = "accepted by the hub, but not received"
            try:
                await asyncio.wait_for(host.event(op, device, texts), PATCH_TIMEOUT if op == "patch" else None)
            except TimeoutError:
                raise Failure(self.pending[step]) from None

        await self.retry(step, attempt)


async def run_all(*steps: Awaitable[None]) -> None:
    """Runs steps concurrently. The first failure cancels the others."""
    tasks = [asyncio.ensure_future(step) for step in steps]
    try:
        await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()


async def repeat(operation: Callable[[str], Awaitable[None]], device: str) -> None:
    while True:
        with contextlib.suppress(Failure):
            await operation(device)
        await asyncio.sleep(SEND_INTERVAL)


class Devices(Client):
    """One device, or a group of devices on one connection."""

    def __init__(self, row: Row, adapter: Adapter, shared: Shared) -> None:
        super().__init__(row, adapter, shared)
        self.multiplexed = row.kind == "group"
        self.members = [f"{self.name}-{number}" for number in range(GROUP_SIZE if self.multiplexed else 1)]
        # A single device's neighbour has a client of its own in the same process.
        self.neighbours = self.members[GROUP_SIZE // 2 :][:2] if self.multiplexed else [f"{self.name}-neighbour"]
        # This device opens only while it is disabled, on the group's connection if there is one.
        self.latecomer = f"{self.name}-latecomer"
        self.devices = sorted({*self.members, *self.neighbours, self.latecomer})

    async def open(self, token_seconds: int | None) -> None:
        await self.connect(self.members, token_seconds)
        # Not every SDK reports when it has subscribed.
        await self.check_device(self.members[-1])

    async def connect(self, devices: list[str], token_seconds: int | None = None) -> None:
        hub = self.shared.hub
        strings = {device: hub.connection_string(device) for device in devices}
        fields = {"host": hub.host, "multiplexed": self.multiplexed, "token_seconds": token_seconds}
        await self.request_open(devices=strings, certificate=self.certificate, **fields)

    async def send(self, device: str, size: int = 0) -> None:
        text = unique_text(device).ljust(size, ".")
        await self.adapter.request("send", self.name, device=device, text=text)
        self.shared.acknowledged.add(text)

    async def work(self) -> None:
        await run_all(*(repeat(self.send, device) for device in self.members[:GROUP_SENDERS]))

    async def check(self) -> None:
        if self.latecomer in self.shared.disabled:
            await self.check_refused(self.latecomer)
        if self.multiplexed:
            # A group that is still away would cause hundreds of failing calls.
            await self.check_telemetry(self.members[0])
        await run_all(*(self.check_device(device) for device in self.members if device not in self.shared.disabled))

    async def check_refused(self, device: str) -> None:
        try:
            await self.connect([device])
            # Over HTTPS, opening makes no request.
            if self.row.transport == "HTTPS":
                await self.send(device)
        except Failure:
            self.pending.clear()
        else:
            raise Failure("a disabled device has opened")
        statuses = " ".join(self.adapter.events["status", device])
        if "CONNECTION_OK" in statuses.upper() and self.row.transport != "HTTPS":
            self.pending["refusal"] = "a disabled device was told that it has connected"
            raise Failure(self.pending["refusal"])

    async def check_device(self, device: str) -> None:
        ops = ["message"] if self.row.transport == "HTTPS" else ["method", "patch", "message"]
        deliveries = [self.deliver(op, device, getattr(self.backend, op), self.adapter) for op in ops]
        await run_all(self.check_telemetry(device), *deliveries)

    async def check_telemetry(self, device: str) -> None:
        async def attempt() -> None:
            try:
                await asyncio.wait_for(self.send(device), SEND_TIMEOUT)
            except TimeoutError:
                self.adapter.log(f"{device}: send timed out")
                raise Failure("timed out") from None

        await self.retry(f"telemetry of {device}", attempt)


class Service(Client):
    """A back end. Its device connects only after the situation, so that no device SDK affects the result."""

    def __init__(self, row: Row, adapter: Adapter, shared: Shared, device_host: Adapter) -> None:
        super().__init__(row, adapter, shared)
        self.device_host, self.device = device_host, f"{self.name}-device"
        self.devices = [self.device]
        self.acknowledged: set[str] = set()

    async def open(self, token_seconds: int | None) -> None:
        self.acknowledged.clear()
        await self.request_open(connection_string=self.shared.hub.service)
        await self.retry("first message", lambda: self.send_message(self.device))

    def sender(self, op: str) -> Callable[[str, str], Awaitable[None]]:
        return lambda device, text: self.adapter.request(op, self.name, device=device, text=text)

    async def send_message(self, device: str) -> None:
        text = unique_text(device)
        await self.sender("message")(device, text)
        self.acknowledged.add(text)

    async def work(self) -> None:
        await repeat(self.send_message, self.device)

    async def check(self) -> None:
        fields = {"devices": {self.device: self.shared.hub.connection_string(self.device)}, "token_seconds": None}
        await self.retry("its device", lambda: self.device_host.request("open", self.name, transport="MQTT", **fields))
        ops = ["method", "patch", "message"]
        await run_all(*(self.deliver(op, self.device, self.sender(op), self.device_host) for op in ops))
        await await_texts(self, "messages", self.acknowledged, self.device_host.events["message", self.device])
        self.acknowledged.clear()


class Reader(Client):
    """Reads every partition from its beginning, in a consumer group with the reader's name."""

    async def open(self, token_seconds: int | None) -> None:
        await self.request_open(connection_string=self.shared.hub.event_hub)
        await self.check()

    async def check(self) -> None:
        await await_texts(self, "events", set(self.shared.acknowledged), self.adapter.events["read", self.name])


async def await_texts(client: Client, step: str, acknowledged: set[str], received: set[str]) -> None:
    while missing := acknowledged - received:
        client.pending[step] = f"{len(missing)} of {len(acknowledged)} are missing, such as `{min(missing):.60}`"
        if not client.adapter.is_running():
            raise Failure("the adapter has exited")
        await asyncio.sleep(POLL_SECONDS)
    client.pending.pop(step, None)
