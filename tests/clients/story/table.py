"""The rows of the story, and its table in the manual."""

from pathlib import Path

from bugs import BUGS
from clients import GROUP_SIZE, Row
from situations import SITUATIONS, Situation

PAGE = Path(__file__).resolve().parents[3] / "docs/reference/compatibility.md"
README = "tests/clients/story/README.md"
BEGIN, END = "<!-- story:begin -->", "<!-- story:end -->"
PASSED, REOPENED, FAILED = "yes", "reopen", "FAILED"

# The names of the Java SDK and of Kafka's group protocols, with those of the command line and the manual.
TRANSPORTS = {
    "MQTT": ("mqtt", "MQTT"),
    "MQTT_WS": ("mqtt-ws", "MQTT, WebSocket"),
    "AMQPS": ("amqp", "AMQP"),
    "AMQPS_WS": ("amqp-ws", "AMQP, WebSocket"),
    "HTTPS": ("https", "HTTPS"),
    "classic": ("classic", "Kafka, `classic`"),
    "consumer": ("consumer", "Kafka, `consumer`"),
}
MQTT, AMQP, KAFKA = ["MQTT", "MQTT_WS"], ["AMQPS", "AMQPS_WS"], ["classic", "consumer"]
SDKS = [
    ("csharp-device", "C# device 1.42.3", MQTT + AMQP),
    ("csharp-certificate", "C# device 1.42.3, certificate", MQTT + AMQP),
    # The SDK has one pool for each process, whatever the transport.
    ("csharp-group-amqp", f"C# device 1.42.3, {GROUP_SIZE} pooled", ["AMQPS"]),
    ("csharp-group-amqp-ws", f"C# device 1.42.3, {GROUP_SIZE} pooled", ["AMQPS_WS"]),
    ("java1-device", "Java device 1.34.3", [*MQTT, *AMQP, "HTTPS"]),
    ("java1-group", f"Java device 1.34.3, {GROUP_SIZE} multiplexed", AMQP),
    ("java2-device", "Java device 2.5.0", [*MQTT, *AMQP, "HTTPS"]),
    ("java2-group", f"Java device 2.5.0, {GROUP_SIZE} multiplexed", AMQP),
    ("node-device", "Node.js device 1.18.4", [*MQTT, *AMQP, "HTTPS"]),
    ("python-device", "Python device 2.14.0", MQTT),
    ("java1-service", "Java service 1.33.1", AMQP),
    ("java2-service", "Java service 2.1.9", AMQP),
    ("node-service", "Node.js service 1.16.6", AMQP),
    ("python-service", "Python service 2.7.0", AMQP),
    ("java-reader", "Java Event Hubs 5.21.5", ["AMQPS"]),
    ("go-reader", "Go Event Hubs 2.0.2", ["AMQPS"]),
    ("node-reader", "Node.js Event Hubs 6.0.4", ["AMQPS"]),
    ("python-reader", "Python Event Hubs 5.15.1", ["AMQPS"]),
    ("rust-reader", "Rust Event Hubs 0.16.0", ["AMQPS"]),
    ("java-kafka", "Java Kafka 4.4.0", KAFKA),
    ("python-kafka", "confluent-kafka 2.16.2 (librdkafka)", KAFKA),
]
ROWS = [
    Row(f"{sdk}-{TRANSPORTS[transport][0]}" if len(transports) > 1 else sdk, sdk, title, transport)
    for sdk, title, transports in SDKS
    for transport in transports
]

LEGEND = f"""\
All clients dial one node, which returns after each failure; in a site failover, its address leads to the new primary.

**{PASSED}**: the client recovered by itself. After the situation, a device sent telemetry and got a method, a patch
and a message (over HTTPS, only a message). A back end sent these three, and its acknowledged messages arrived. A reader
read every acknowledged event. A Kafka group also committed them all, and lost no commit. Failed calls are repeated.
So is a send that takes 30 s: over AMQP, Java can miss the acknowledgement of its first message after a reconnection.

**{REOPENED}**: the same, but the SDK reported the end of its link and left it to the program to open another. Replace
Java's `MessagingClient` when it is no longer open; opening the old one again can time out. When a reader's stream ends
in Java or Rust, start a new one after the last sequence number. At a start in an outage, opening failed with an
error, and the program was started again.

**bug**: the client failed through a bug of its own, listed below. Some are races, so their cells differ between runs.

Options are the defaults, except for the CA, TLS 1.2 in Java 1.x, Java's polling interval over HTTPS, and the lifetime
of devices' tokens where they expire. [The story's page](../../{README}) describes each situation.
"""

# The result of each cell, by row and situation: `PASSED`, `REOPENED`, `FAILED` or the name of a client's bug.
Results = dict[str, dict[str, str]]


def render(results: Results, situations: list[Situation]) -> str:
    """Returns the rows and columns that have results as Markdown, with the bugs that they name."""
    columns = [column for column in situations if any(column.name in cells for cells in results.values())]
    bugs = [bug for bug in BUGS if any(bug.name in cells.values() for cells in results.values())]
    labels = {bug.name: f"bug {number}" for number, bug in enumerate(bugs, 1)}
    lines = [["client", "transport", *(column.title for column in columns)], ["---"] * (len(columns) + 2)]
    for row in ROWS:
        if row.name in results:
            cells = [results[row.name].get(column.name, "") for column in columns]
            lines.append([row.title, TRANSPORTS[row.transport][1], *(labels.get(cell, cell) for cell in cells)])
    table = "".join(f"| {' | '.join(line)} |\n" for line in lines)
    notes = "".join(f"{number}. {bug.description}\n" for number, bug in enumerate(bugs, 1))
    return table + (f"\nThe clients' bugs:\n\n{notes}" if notes else "")


def update_manual(results: Results) -> None:
    for row in ROWS:
        for situation in SITUATIONS:
            if results.get(row.name, {}).get(situation.name, FAILED) == FAILED:
                raise SystemExit(f"error: {row.name} has not passed `{situation.name}`; the manual needs every cell")
    before, _, rest = PAGE.read_text().partition(BEGIN)
    _, end, after = rest.partition(END)
    if not end:
        raise SystemExit(f"error: {PAGE} needs the lines {BEGIN} and {END}")
    PAGE.write_text(f"{before}{BEGIN}\n\n{LEGEND}\n{render(results, SITUATIONS)}\n{END}{after}")
