"""The situations. Each disturbs the hub, yields while the clients are checked, and then undoes what is left.

A sleep here is the length of an outage, not a wait for a result.
"""

import asyncio
import contextlib
import shutil
import signal
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass

from clients import SEND_TIMEOUT, Client, Devices, Shared, unique_text
from hub import CLIENTS_NODE, OTHER_NODES, Backend, Failure

BACKLOG_DEVICE = "backlog"
BACKLOG_BATCHES, BATCH_SIZE = 10, 500
KILLED_SECONDS = 10
FROZEN_SECONDS = 30
NO_QUORUM_SECONDS = 75
TOKEN_SECONDS = 60
# The connect rate is set so that the devices need about this long to return.
THROTTLED_SECONDS = 30
NEIGHBOUR_OPEN_TIMEOUT = 60
# How long the hub's name still leads to the former primary, as with the lifetime of a DNS record.
STALE_NAME_SECONDS = 20
UPGRADE_STEP_SECONDS = 10
REFUSAL_TIMEOUT = 30
# Enough bytes to fill the window of an MQTT connection. With 20 events waiting, Python holds back its own responses.
WAITING_EVENTS, WAITING_EVENT_BYTES = 15, 20_000
METHOD_CALLS, METHOD_INTERVAL = 20, 2
# A device misses a method while it reconnects.
MAX_MISSED_METHODS = 2


async def backlog(shared: Shared, _: list[Client]) -> AsyncIterator[None]:
    backend = Backend(shared.hub)
    for _ in range(BACKLOG_BATCHES):
        texts = [unique_text(BACKLOG_DEVICE) for _ in range(BATCH_SIZE)]
        await backend.send_batch(BACKLOG_DEVICE, texts)
        shared.acknowledged.update(texts)
    yield


async def kill(shared: Shared, _: list[Client]) -> AsyncIterator[None]:
    await shared.hub.stop(CLIENTS_NODE)
    await asyncio.sleep(KILLED_SECONDS)
    await shared.hub.start(CLIENTS_NODE)
    yield


async def freeze(shared: Shared, _: list[Client]) -> AsyncIterator[None]:
    shared.hub.send_signal(CLIENTS_NODE, signal.SIGSTOP)
    try:
        await asyncio.sleep(FROZEN_SECONDS)
    finally:
        shared.hub.send_signal(CLIENTS_NODE, signal.SIGCONT)
    await shared.hub.ready()
    yield


async def rolling_restart(shared: Shared, _: list[Client]) -> AsyncIterator[None]:
    for node in (CLIENTS_NODE, *OTHER_NODES):
        await shared.hub.stop(node, signal.SIGTERM)
        await shared.hub.start(node)
    yield


async def rolling_upgrade(shared: Shared, _: list[Client]) -> AsyncIterator[None]:
    for node in (CLIENTS_NODE, *OTHER_NODES):
        await shared.hub.upgrade(node)
        await asyncio.sleep(UPGRADE_STEP_SECONDS)
    await shared.hub.command("cluster", "upgrade", "--yes")
    yield


async def no_quorum(shared: Shared, _: list[Client]) -> AsyncIterator[None]:
    """The clients lose their connections too, so they reconnect to a node that has no quorum."""
    for node in (*OTHER_NODES, CLIENTS_NODE):
        await shared.hub.stop(node)
    shared.hub.cluster.start(CLIENTS_NODE)
    await asyncio.sleep(NO_QUORUM_SECONDS)
    await shared.hub.start(*OTHER_NODES)
    yield


async def throttle(shared: Shared, clients: list[Client]) -> AsyncIterator[None]:
    devices = sum(len(client.members) for client in clients if isinstance(client, Devices))
    await shared.hub.command("hub", "set", f"throttle.connects_per_second={max(1, devices // THROTTLED_SECONDS)}")
    await shared.hub.stop(CLIENTS_NODE)
    await shared.hub.start(CLIENTS_NODE)
    yield
    await shared.hub.command("hub", "set", "throttle.connects_per_second=0")


async def full_disks(shared: Shared, clients: list[Client]) -> AsyncIterator[None]:
    """Every quorum needs one of the other nodes, so the clients' node refuses events without a restart of its own."""
    hub, senders = shared.hub, [client for client in clients if isinstance(client, Devices)]
    # The free space must stay above half of the reserve, where a node would pause replicas.
    reserve = shutil.disk_usage(hub.cluster.folder).free * 3 // 2
    for node in OTHER_NODES:
        await hub.set_disk_reserve(node, reserve)
    await await_refusal(Backend(hub))
    sends = [sender.send(sender.members[0], WAITING_EVENT_BYTES) for sender in senders for _ in range(WAITING_EVENTS)]
    # A send may fail, as long as its program is told.
    waiting = asyncio.gather(*sends, return_exceptions=True)
    await asyncio.gather(*(check_methods(sender) for sender in senders if sender.row.transport != "HTTPS"))
    for node in OTHER_NODES:
        await hub.set_disk_reserve(node, None)
    yield
    with contextlib.suppress(TimeoutError):
        await asyncio.wait_for(waiting, SEND_TIMEOUT)
    lost = shared.acknowledged - await hub.stored_telemetry()
    for sender in senders:
        if count := sum(text.split()[0] in sender.members for text in lost):
            shared.failures[sender] = f"{count} acknowledged events are not stored"


async def await_refusal(backend: Backend) -> None:
    for _ in range(REFUSAL_TIMEOUT):
        try:
            await backend.send_batch(BACKLOG_DEVICE, [unique_text(BACKLOG_DEVICE)])
        except Failure as error:
            if str(error).startswith("429"):
                return
        await asyncio.sleep(1)
    raise Failure("the hub does not refuse events")


async def check_methods(client: Devices) -> None:
    """Repeats no call, so it needs a back end without connections from before a restart."""
    backend, device = Backend(client.shared.hub), client.members[0]
    missed = 0
    for called in range(1, METHOD_CALLS + 1):
        await asyncio.sleep(METHOD_INTERVAL)
        try:
            await backend.method(device, unique_text(device))
        except Failure as error:
            missed += 1
            client.adapter.log(f"{device}: missed a method: {error}")
            if missed > MAX_MISSED_METHODS:
                client.shared.failures[client] = f"{missed} of {called} methods were not answered: {error}"
                return


async def start_in_outage(shared: Shared, clients: list[Client]) -> AsyncIterator[None]:
    """New programs open their clients at a node without a quorum. The story restarts those that get an error."""
    for node in OTHER_NODES:
        await shared.hub.stop(node)
    for client in clients:
        client.opening = asyncio.create_task(client.open(None))
    await asyncio.sleep(NO_QUORUM_SECONDS)
    await shared.hub.start(*OTHER_NODES)
    yield


async def disabled(shared: Shared, clients: list[Client]) -> AsyncIterator[None]:
    """The devices stay disabled, because no other situation uses them."""
    shared.disabled.update(client.latecomer for client in clients if isinstance(client, Devices))
    if shared.disabled:
        await shared.hub.command("device", "disable", *shared.disabled)
    yield
    shared.disabled.clear()


async def disabled_neighbour(shared: Shared, clients: list[Client]) -> AsyncIterator[None]:
    """Disables one neighbour of each device while it is connected, and a group's second one while the group is away."""
    hub, owners = shared.hub, [client for client in clients if isinstance(client, Devices)]

    async def disable(devices: list[str]) -> None:
        shared.disabled.update(devices)
        if devices:
            await hub.command("device", "disable", "--via", hub.cluster.nodes[OTHER_NODES[0]], *devices)

    opened = [owner.connect(owner.neighbours) for owner in owners if not owner.multiplexed]
    try:
        await asyncio.wait_for(asyncio.gather(*opened), NEIGHBOUR_OPEN_TIMEOUT)
    except TimeoutError:
        raise Failure("a neighbour has not connected") from None
    await disable([owner.neighbours[0] for owner in owners])
    await hub.stop(CLIENTS_NODE)
    await disable([device for owner in owners for device in owner.neighbours[1:]])
    await hub.start(CLIENTS_NODE)
    yield
    if shared.disabled:
        await hub.command("device", "enable", *shared.disabled)
    shared.disabled.clear()
    for owner in owners:
        await owner.adapter.stop()


async def expiring_tokens(shared: Shared, _: list[Client]) -> AsyncIterator[None]:
    """The clients' node stays, so their connections are open while it has no quorum."""
    for node in OTHER_NODES:
        await shared.hub.stop(node)
    await asyncio.sleep(NO_QUORUM_SECONDS)
    await shared.hub.start(*OTHER_NODES)
    yield


async def planned_failover(shared: Shared, _: list[Client]) -> AsyncIterator[None]:
    """The hub stays at the second site, so this must be the last situation."""
    hub = shared.hub
    async with hub.standby() as standby:
        await hub.promote(standby)
        await asyncio.sleep(STALE_NAME_SECONDS)
        async with hub.name_moved_to(standby):
            yield


@dataclass(frozen=True)
class Situation:
    name: str
    title: str
    steps: Callable[[Shared, list[Client]], AsyncIterator[None]]
    # The lifetime of the devices' tokens, if it is not the SDK's default.
    token_seconds: int | None = None
    # Whether the situation opens the clients itself.
    opens_clients: bool = False

    def play(self, shared: Shared, clients: list[Client]) -> contextlib.AbstractAsyncContextManager[None]:
        return contextlib.asynccontextmanager(self.steps)(shared, clients)


# It needs the binary of an earlier release, so it is optional, and not in the manual's table.
UPGRADE = Situation("upgrade", "rolling upgrade", rolling_upgrade)
SITUATIONS = [
    Situation("start", "start in an outage", start_in_outage, opens_clients=True),
    Situation("backlog", "5,000 events", backlog),
    Situation("kill", "node killed", kill),
    Situation("freeze", "node frozen", freeze),
    Situation("restart", "rolling restart", rolling_restart),
    Situation("quorum", "no quorum", no_quorum),
    Situation("throttle", "throttled", throttle),
    Situation("disks", "full disks", full_disks),
    Situation("disabled", "disabled", disabled),
    Situation("neighbour", "disabled neighbour", disabled_neighbour),
    Situation("tokens", "tokens expire", expiring_tokens, TOKEN_SECONDS),
    Situation("failover", "site failover", planned_failover),
]
