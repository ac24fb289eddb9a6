"""Plays situations against three nodes while real clients use them, and checks every client after each one."""

import argparse
import asyncio
import fnmatch
import json
import sys
import time
from collections.abc import Awaitable, Callable
from pathlib import Path

import table
from adapters import POLL_SECONDS, UNAVAILABLE, Adapter, install
from bugs import find_bug
from clients import MARKER_DEVICES, Client, Devices, Reader, Row, Service, Shared, unique_text
from hub import Backend, Failure, Hub
from kafka_groups import KafkaGroup
from situations import BACKLOG_DEVICE, SITUATIONS, UPGRADE, Situation

# The SDK of the devices that back ends talk to.
DEVICE_HOST_SDK = "python-device"
# How long a client that shows a known bug may still recover, once only such clients are left.
BUG_TIMEOUT = 20


def report(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, flush=True)


class Story:
    def __init__(self, hub: Hub, rows: list[Row], commands: dict[str, list[str]], options: argparse.Namespace) -> None:
        self.shared, self.backend, self.timeout = Shared(hub), Backend(hub), options.timeout
        sdks = dict.fromkeys(row.sdk for row in rows)
        self.adapters = {sdk: Adapter(commands[sdk], hub, options.output / f"{sdk}.log") for sdk in sdks}
        self.device_host = Adapter(commands[DEVICE_HOST_SDK], hub, options.output / "service-devices.log")
        self.clients = [self.new_client(row) for row in rows]
        self.token_seconds: int | None = None
        # Why clients have failed the current situation.
        self.failures: dict[Client, str] = {}

    def new_client(self, row: Row) -> Client:
        adapter = self.adapters[row.sdk]
        if row.kind == "service":
            return Service(row, adapter, self.shared, self.device_host)
        return {"reader": Reader, "kafka": KafkaGroup}.get(row.kind, Devices)(row, adapter, self.shared)

    def remaining(self, kind: type | tuple[type, ...] = Client) -> list[Client]:
        return [client for client in self.clients if isinstance(client, kind) and client not in self.failures]

    async def prepare(self) -> None:
        await self.shared.hub.create_devices([BACKLOG_DEVICE, *MARKER_DEVICES])
        for client in self.remaining((Devices, Service)):
            await self.shared.hub.create_devices(client.devices, client.certificate)
        for reader in self.remaining(Reader):
            if reader.row.kind == "reader":
                await self.shared.hub.command("consumer-group", "create", reader.name)

    async def close(self) -> None:
        for adapter in [*self.adapters.values(), self.device_host]:
            await adapter.stop()

    async def play(self, situation: Situation) -> dict[str, str]:
        """Returns the result of each client."""
        report(f"== {situation.name}")
        self.failures.clear()
        for adapter in self.adapters.values():
            adapter.recent.clear()
        traffic = []
        if situation.opens_clients:
            await self.close()
            await self.start_adapters()
        else:
            await self.open_clients(situation.token_seconds)
            self.failures = {client: f"before the situation: {reason}" for client, reason in self.failures.items()}
            report("the clients are open")
            traffic = [asyncio.create_task(client.work()) for client in self.remaining()]
        for adapter in self.adapters.values():
            adapter.log(f"== {situation.name}")
        async with situation.play(self.shared, self.remaining()):
            report("the hub is ready")
            for task in traffic:
                task.cancel()
            if situation.opens_clients:
                await self.finish_opening()
            if self.remaining(Service):
                await self.device_host.start()
            await self.run_step(self.remaining((Devices, Service)), lambda client: client.check())
            await self.device_host.stop()
            await self.send_to_every_partition()
            await self.run_step(self.remaining(Reader), lambda client: client.check())
        self.failures |= self.shared.failures
        self.shared.failures.clear()
        results = {client.name: self.judge(client) for client in self.clients}
        for client in self.failures:
            await client.adapter.stop()
        return results

    async def open_clients(self, token_seconds: int | None) -> None:
        """Starts the adapters that have not run yet, have failed, or whose devices need other tokens."""
        if token_seconds != self.token_seconds:
            self.token_seconds = token_seconds
            for client in self.remaining(Devices):
                await client.adapter.stop()
        await self.run_step(await self.start_adapters(), lambda client: client.open(token_seconds))

    async def start_adapters(self) -> list[Client]:
        """Starts the adapters that are not running, and returns their clients."""
        stopped = [adapter for adapter in self.adapters.values() if not adapter.is_running()]
        for adapter in stopped:
            await adapter.start()
        await self.send_to_every_partition()
        return [client for client in self.clients if client.adapter in stopped]

    async def finish_opening(self) -> None:
        """Waits for the clients that a situation opens, and restarts the programs that were told of an error."""
        await self.await_tasks({client: client.opening for client in self.clients})
        for client in list(self.failures):
            # C# retries a first open by itself, so an error means that it took the outage for final.
            if client.opening.done() and not client.name.startswith("csharp"):
                client.adapter.log(f"{client.name}: reopened ")
                del self.failures[client]
        for client in self.remaining():
            if client.opening.exception():
                await client.adapter.stop()
        await self.open_clients(None)

    async def send_to_every_partition(self) -> None:
        """Gives the readers new events on every link, whichever devices take part."""
        deadline = time.monotonic() + self.timeout
        for device in MARKER_DEVICES:
            text = unique_text(device)
            while text not in self.shared.acknowledged:
                try:
                    await self.backend.send_batch(device, [text])
                    self.shared.acknowledged.add(text)
                except Failure:
                    if time.monotonic() > deadline:
                        raise
                    await asyncio.sleep(POLL_SECONDS)

    async def run_step(self, clients: list[Client], step: Callable[[Client], Awaitable[None]]) -> None:
        """Runs a step of all clients at once, and records the failure of those that do not finish it in time."""
        for client in clients:
            client.pending.clear()
        await self.await_tasks({client: asyncio.create_task(step(client)) for client in clients})

    async def await_tasks(self, tasks: dict[Client, asyncio.Task[None]]) -> None:
        deadline = time.monotonic() + self.timeout
        while (waiting := [client for client in tasks if not tasks[client].done()]) and time.monotonic() < deadline:
            if all(find_bug(client) for client in waiting):
                deadline = min(deadline, time.monotonic() + BUG_TIMEOUT)
            await asyncio.sleep(POLL_SECONDS)
        for client, task in tasks.items():
            if task.cancel():
                steps = client.unfinished_steps()
                self.failures[client] = f"{len(steps)} unfinished: {'; '.join(steps[:4])}"
            elif isinstance(task.exception(), Failure):
                self.failures[client] = str(task.exception())
            else:
                task.result()

    def judge(self, client: Client) -> str:
        if client not in self.failures:
            reopened = f"{client.name}: reopened " in client.adapter.recent
            return table.REOPENED if reopened else table.PASSED
        bug = find_bug(client)
        result = bug.name if bug else table.FAILED
        report(f"{result} {client.name}: {self.failures[client]}")
        return result


def select(parser: argparse.ArgumentParser, items: list, patterns: list[str]) -> list:
    names = [item.name for item in items]
    for pattern in patterns:
        if not fnmatch.filter(names, pattern):
            parser.error(f"nothing matches {pattern}; choose from: {' '.join(names)}")
    return [item for item in items if any(fnmatch.fnmatch(item.name, pattern) for pattern in patterns)]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/test-clients.sh story --", description=__doc__)
    parser.add_argument("--binary", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--address", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--clients", nargs="+", default=["*"], metavar="PATTERN", help="such as 'java2-*-amqp'")
    parser.add_argument("--situations", nargs="+", default=["*"], metavar="PATTERN", help="such as kill")
    parser.add_argument("--upgrade-from", metavar="FILE", help="begin with `upgrade`, from the binary at this path")
    parser.add_argument("--timeout", type=int, default=150, metavar="SECONDS", help="for a client to open or recover")
    parser.add_argument("--output", type=Path, required=True, metavar="DIR", help="for the logs and the nodes' data")
    parser.add_argument("--results", type=Path, metavar="FILE", help="add the cells to those of earlier runs in FILE")
    parser.add_argument("--update-manual", action="store_true", help="write the table to compatibility.md")
    options = parser.parse_args()
    options.clients = select(parser, table.ROWS, options.clients)
    if options.upgrade_from:
        options.situations = select(parser, [UPGRADE, *SITUATIONS], [UPGRADE.name, *options.situations])
    else:
        options.situations = select(parser, SITUATIONS, options.situations)
    return options


async def main(options: argparse.Namespace) -> bool:
    commands = {sdk: install(sdk) for sdk in sorted({DEVICE_HOST_SDK, *(row.sdk for row in options.clients)})}
    rows = [row for row in options.clients if commands[row.sdk]]
    if not rows:
        sys.exit(UNAVAILABLE)
    options.output.mkdir(parents=True, exist_ok=True)
    results = json.loads(options.results.read_text()) if options.results and options.results.exists() else {}
    cells, started = [], time.monotonic()
    hub = Hub(options.binary, options.address, options.output / "hub", options.upgrade_from)
    story = Story(hub, rows, commands, options)
    try:
        await story.prepare()
        for situation in options.situations:
            for client, result in (await story.play(situation)).items():
                results.setdefault(client, {})[situation.name] = result
                cells.append(result)
            if options.results:
                options.results.write_text(json.dumps(results, indent=1))
    finally:
        await story.close()
        hub.cluster.close()
    failed = cells.count(table.FAILED)
    print(f"\n{table.render(results, [UPGRADE, *SITUATIONS])}\nThe story took {time.monotonic() - started:.0f} s.")
    print(f"The logs are in {options.output}.\nstory: {len(cells) - failed} passed, {failed} failed")
    for sdk, command in commands.items():
        if not command:
            print(f"NOT RUN  {sdk}")
    if options.update_manual:
        table.update_manual(results)
    return not failed


if __name__ == "__main__":
    sys.exit(0 if asyncio.run(main(parse_options())) else 1)
