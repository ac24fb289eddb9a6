#!/usr/bin/env python3
"""Derives the summary of benches/README.md and the figures of the project's README.md from the files in results/."""

import re
import sys
import textwrap

import results
from sizing import per_reading, rounded, table

FRONT_PAGE = results.ROOT / "README.md"
ROOST = "Roost, 3 nodes"
# The label of a figure, its section, and the result with `{}` for each cell. A cell is a column and labels of a row.
Cell = tuple[str, ...]
Figure = tuple[str, str, str, list[Cell]]
# Stands for a table's last column.
LAST = ""

SUSTAINED_MINUTES = (LAST, "minutes")
SUSTAINED_RATE = (LAST, "messages a second")
LONGEST_WAIT = (LAST, "longest wait for a PUBACK")
AGAINST_KAFKA_FSYNC = ("× Kafka, fsync", "Roost, MQTT", "500 × 16")
AGAINST_KAFKA_DEFAULT = ("× Kafka, default", "Roost, MQTT", "500 × 16")

MAIN: list[Figure] = [
    (
        "sustained load, 1,000 × 16",
        "sustained",
        "{} messages a second over {} minutes; longest wait {}; {} of memory",
        [SUSTAINED_RATE, SUSTAINED_MINUTES, LONGEST_WAIT, (LAST, "most memory of a node")],
    ),
    (
        "a burst, 500 × 16",
        "measured",
        "{} messages a second: {} times NATS JetStream",
        [("acked msg/s", ROOST, "500 × 16"), ("× NATS", ROOST, "500 × 16")],
    ),
    ("the same, against Kafka with fsync", "kafka-hivemq", "{} times its rate", [AGAINST_KAFKA_FSYNC]),
    ("PUBACK at 2,000 messages a second", "latency", "p50 / p99: {} ms", [("2,000", f"{ROOST}, TLS")]),
    ("an idle TLS connection", "memory", "{} KiB", [(LAST, ROOST)]),
    (
        "reported twin patches, 50 × 16",
        "conversation",
        "{} a second: {} times etcd's puts",
        [("per second", "reported patches", "50 × 16"), ("× etcd", "reported patches", "50 × 16")],
    ),
    ("direct methods, 200 × 1", "conversation", "{} a second", [("per second", "method round trips", "200 × 1")]),
    ("reading a burst's events over AMQP", "stream", "{} a second", [("read events/s", "4")]),
    ("a device's last 100 messages, among ten million", "history", "p50 {} ms", [("p50 ms", "last 100")]),
    (
        "a node is killed under a million devices behind gateways",
        "million",
        "its devices are back after {}; the others wait {}",
        [(LAST, "all devices are back after"), (LAST, "wait of bystanders")],
    ),
    (
        "failover to a standby site",
        "standby",
        "writes pause for {} s, or {} s if it is forced",
        [(LAST, "planned"), (LAST, "forced")],
    ),
]
WEAK: list[Figure] = [
    ("a QoS 2 subscriber under full load, by default", "plain", "gets {} of the publishes", [("share", "QoS 2")]),
    (
        "against mosquitto in memory, 50 × 1",
        "measured",
        "{} times its rate",
        [("× mosquitto TLS", ROOST, "50 × 1")],
    ),
    ("against Kafka without fsync, 500 × 16", "kafka-hivemq", "{} times its rate", [AGAINST_KAFKA_DEFAULT]),
    (
        "an indexed query of a million twins",
        "query",
        "{} times as fast as PostgreSQL",
        [(LAST, ROOST, "1,000,000", "one tag, indexed")],
    ),
    (
        "PUBACK beside a job or an upload",
        "background",
        "p99 is {} or {} times as long",
        [("× p99 alone", "a twin job"), ("× p99 alone", "an upload")],
    ),
    (
        "peak ingest with a route to PostgreSQL, 50 × 16",
        "routes",
        "{} times that without one",
        [("50 × 16", "PostgreSQL, TLS")],
    ),
    (
        "a route to three Kafka brokers on the same cores",
        "routes",
        "delivers {}, {} and {} of peak ingest in three rounds",
        [("ratio", f"round {number}") for number in (1, 2, 3)],
    ),
]


def read(section: str, cell: Cell) -> str:
    """Returns a cell of the first row that has its labels, or a dash with a warning, so that no old figure remains."""
    column, *labels = cell
    for row in results.rows(section):
        if {*labels} <= {*row.values()} and column in (LAST, *row):
            return list(row.values())[-1] if column == LAST else row[column]
    print(f"warning: the results of {section} lack {cell}, so the summary has a dash", file=sys.stderr)
    return "–"


def setup_of(section: str) -> str:
    """Returns the build and the processor of a section's results, such as `0.7.0, optimized, AMD EPYC`."""
    build = results.fact(section, "Build").removeprefix("Roost ").replace(" build", "")
    processor = re.findall(r"[A-Za-z]+", results.fact(section, "Machine").partition("(")[2].replace("(R)", ""))
    return f"{build}, {' '.join(processor[:2])}"


def copy_figures() -> list[Figure]:
    """Returns the speeds from which the sizing page is derived."""
    costs = {"a backup": per_reading("backup, s"), "replacing a node": per_reading("new node, s")}
    return [(label, "month", f"{rounded(1 / cost)} readings a second", []) for label, cost in costs.items() if cost]


def summary_table(title: str, figures: list[Figure]) -> str:
    rows = [
        [
            f"[{label}]({results.link(section, results.README)})",
            result.format(*(read(section, cell) for cell in cells)),
            setup_of(section),
        ]
        for label, section, result, cells in figures
    ]
    return table([title, "result", "build and processor"], rows, text_columns=3)


def front_page_text() -> str:
    def source(section: str) -> str:
        return f"([Roost {setup_of(section)}]({results.link(section, FRONT_PAGE)}))"

    rate, minutes, wait = (read("sustained", cell) for cell in (SUSTAINED_RATE, SUSTAINED_MINUTES, LONGEST_WAIT))
    burst, nats, mosquitto = (
        read("measured", (column, ROOST, "500 × 1")) for column in ("acked msg/s", "× NATS", "× mosquitto TLS")
    )
    fsync, default = (read("kafka-hivemq", cell) for cell in (AGAINST_KAFKA_FSYNC, AGAINST_KAFKA_DEFAULT))
    cores = results.fact("sustained", "Machine").partition(" (")[0]
    paragraphs = [
        f"Three nodes sustain **{rate} messages a second** for {minutes.removesuffix('.0')} minutes, on {cores} that "
        "they share with the load generator. Each of 1,000 devices has 16 readings of 256 bytes in flight over TLS, "
        f"and the longest wait for an acknowledgement is {wait}",
        f"In runs of a few seconds, 500 devices with one message in flight each reach {burst} a second. That is {nats} "
        f"times NATS JetStream with the same durability, and {mosquitto} times an in-memory mosquitto over TLS",
        f"With 16 in flight, the rate is {fsync} times that of Kafka with an fsync, and {default} times that without",
    ]
    first, *others = (
        f"{textwrap.fill(text, 130, break_on_hyphens=False)}\n{source(section)}."
        for text, section in zip(paragraphs, ["sustained", "measured", "kafka-hivemq"], strict=True)
    )
    return "\n".join([first, "", *others])


def main() -> None:
    tables = [summary_table("what", MAIN + copy_figures()), summary_table("known weak results", WEAK)]
    results.write(results.README, "summary", "\n\n".join(tables))
    results.write(FRONT_PAGE, "figures", front_page_text())


if __name__ == "__main__":
    main()
