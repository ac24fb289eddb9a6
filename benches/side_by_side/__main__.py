"""Roost and other brokers, one after the other on one machine, with the same load.

Each system runs alone. They take turns, in one order and then in the other, so that a machine that
warms up or fills its disk favours nobody. Telemetry, latency and conversation report medians of the rounds.
"""

import argparse
import resource
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent))

import chart
import conversation
import jvm_peers
import latency
import query
import stream
import table
from measure import Throughput, idle_bytes, throughput, visits
from results import FOLDER, MISSED_GOAL, build_of, require_publishable
from rounds import alternate, logged, note, running
from systems import System, all_systems

CHART = FOLDER / "latency.svg"


def allow_many_sockets() -> None:
    """Servers and load generator inherit the limit."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text} is less than 1")
    return int(text)


def numbers(text: str) -> list[int]:
    return [positive(number) for number in text.split(",")]


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="benches/side_by_side", description=__doc__)
    parser.add_argument("--binaries", type=Path, required=True, help="folder with roost and roost-load")
    parser.add_argument("--connections", type=numbers, default=[50, 500])
    parser.add_argument("--windows", type=numbers, default=[1, 16])
    parser.add_argument("--seconds", type=float, default=3, help="of each measurement")
    parser.add_argument("--size", type=int, default=256, help="bytes of a message")
    parser.add_argument("--rounds", "--repeats", type=positive, default=3)
    parser.add_argument("--rates", type=numbers, default=latency.RATES, help="messages per second of the latency part")
    parser.add_argument("--visitors", type=int, default=100, help="devices that connect for each message; 0: none")
    parser.add_argument("--idle", type=int, default=5000, help="idle connections; 0: do not measure")
    parser.add_argument("--max-warm-up", type=float, default=150, help="seconds for each of the JVM peers")
    parser.add_argument("--part", choices=dict(PARTS), action="append", help="only this table; may be repeated")
    parser.add_argument("--twins", type=numbers, default=[100_000, 1_000_000], help="of queries")
    parser.add_argument("--only", help="systems whose name contains this")
    parser.add_argument("--dry-run", action="store_true", help="leave the chart as it is")
    return parser.parse_args()


def chosen_systems(options: argparse.Namespace) -> list[System]:
    systems = [s for s in all_systems(options.binaries / "roost") if (options.only or "").lower() in s.name.lower()]
    if not systems:
        raise SystemExit(f"no system's name contains {options.only!r}")
    return systems


def caption(options: argparse.Namespace, *settings: str) -> list[str]:
    rounds = f"medians of {options.rounds} rounds" if options.rounds > 1 else "one round"
    setting = ", ".join([f"{options.size} B", *settings, f"{options.seconds:g} s each", rounds])
    return [f"{setting}.", ""]


def telemetry(options: argparse.Namespace) -> list[str]:
    load = options.binaries / "roost-load"
    systems = chosen_systems(options)
    cases = [(c, w) for c in options.connections for w in options.windows]

    def publish(system: System) -> dict[table.Case, Throughput]:
        return {
            case: logged(f"{case[0]} × {case[1]}", throughput(load, system, *case, options.seconds, options.size))
            for case in cases
        }

    def connect(system: System) -> Throughput:
        return logged("connections", visits(load, system, options.visitors, options.seconds, options.size))

    lines = caption(options, "QoS 1")
    lines += table.throughput_table(systems, cases, alternate(systems, options.rounds, publish)) + [""]
    lines += table.promise_table(systems)
    if options.visitors:
        lines += [""] + table.visits_table(systems, alternate(systems, options.rounds, connect), options.visitors)
    return lines


def kafka_and_hivemq(options: argparse.Namespace) -> list[str]:
    everyone = jvm_peers.all_contenders(options.binaries / "roost")
    contenders = [c for c in everyone if (options.only or "").lower() in c.name.lower()]
    if not contenders:
        raise SystemExit(f"no system's name contains {options.only!r}")
    jvm_peers.measure(options.binaries, contenders, options.rounds, options.seconds, options.size, options.max_warm_up)
    lines = caption(options) + jvm_peers.lines(contenders)
    if error := jvm_peers.first_error(contenders):
        print("\n".join(lines))
        note(error)
        raise SystemExit(MISSED_GOAL)
    return lines


def memory(options: argparse.Namespace) -> list[str]:
    if not options.idle:
        return []
    systems = chosen_systems(options)
    idle = {}
    for index, system in enumerate(systems):
        with running(system, "idle connections"):
            idle[index] = idle_bytes(options.binaries / "roost-load", system, options.idle)
            note(f"  {idle[index] / 1024:.1f} KiB per connection")
    return table.memory_table(systems, idle, options.idle)


def latencies(options: argparse.Namespace) -> list[str]:
    load = options.binaries / "roost-load"
    systems = [s for s in chosen_systems(options) if s.transport == "TLS" or not s.name.startswith("mosquitto")]
    rates = sorted(set(options.rates))
    if not options.dry_run:
        require_publishable(build_of(options.binaries / "roost"))
    curves = latency.measure(load, systems, rates, options.rounds, options.seconds, options.size)
    if not options.dry_run:
        CHART.write_text(chart.svg(curves, rates), encoding="utf-8")
    lines = caption(options, "QoS 1", f"{latency.CONNECTIONS} × {latency.WINDOW}")
    lines += [f"![{chart.TITLE}; the table below has the same figures]({CHART.name})", ""]
    return lines + latency.lines(curves, rates)


def conversations(options: argparse.Namespace) -> list[str]:
    rows = conversation.measure(options.binaries, options.rounds, options.seconds, options.size)
    return caption(options) + conversation.lines(rows)


def queries(options: argparse.Namespace) -> list[str]:
    rows, fillings = query.measure(options.binaries, options.twins, note)
    return query.lines(rows, fillings)


def streams(options: argparse.Namespace) -> list[str]:
    sent, read = stream.measure(options.binaries, options.seconds, options.size, running, note)
    setting = f"{options.size} B, {options.seconds:g} s each"
    return [f"{setting}.", ""] + stream.lines(sent, read)


PARTS = (
    (table.TELEMETRY, telemetry),
    (table.KAFKA_HIVEMQ, kafka_and_hivemq),
    (table.MEMORY, memory),
    (table.LATENCY, latencies),
    (table.CONVERSATION, conversations),
    (table.QUERY, queries),
    (table.STREAM, streams),
)


def main() -> None:
    options = arguments()
    allow_many_sockets()
    for part, measure in PARTS:
        if options.part and part not in options.part:
            continue
        print("\n".join(measure(options)), flush=True)


if __name__ == "__main__":
    main()
