"""The sections of README.md, and the commands that print their results as Markdown."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Section:
    # Also the name of its file in results/.
    name: str
    summary: str
    # Roughly, on two cores.
    minutes: float
    # For bash, in the checkout, with the folder of the binaries in $BINARIES.
    command: str
    # Appended to the command for a short trial.
    quick: str
    # Appended to the command unless the pages are to stay as they are.
    chart: str = ""

    @property
    def is_side_by_side(self) -> bool:
        return self.command.startswith(SIDE_BY_SIDE)


SIDE_BY_SIDE = "python3 -B benches/side_by_side"
# A Python with the SDKs and clients of the tests.
TEST_PYTHON = '"$(scripts/python-env.sh)"'
DASHBOARD = 'NODE_PATH=$(scripts/node-env.sh api/http/ui) node benches/dashboard.js "$BINARIES"'
BRIEFLY = "--rounds 1 --seconds 1"


def side_by_side(name: str, summary: str, minutes: float, options: str = "", quick: str = "") -> Section:
    command = f'{SIDE_BY_SIDE} --binaries "$BINARIES" --part {name} {options}'
    return Section(name, summary, minutes, command, f"{BRIEFLY} {quick}")


def script(file: str, options: str = "", python: str = "python3") -> str:
    return f'{python} -B benches/{file} "$BINARIES" {options}'


# In the order in which they run: the comparisons, then the inputs of the sizing page, then the features.
SECTIONS = [
    side_by_side("measured", "telemetry, against NATS and mosquitto", 5, quick="--connections 50"),
    side_by_side("kafka-hivemq", "telemetry, against Kafka and HiveMQ", 8, quick="--max-warm-up 0"),
    side_by_side("latency", "latency against load", 3, "--seconds 2", "--rates 1000,2000"),
    side_by_side("conversation", "twins against etcd; messages and methods", 2, "--seconds 2"),
    side_by_side("query", "queries, against PostgreSQL", 3, quick="--twins 2000"),
    side_by_side("stream", "AMQP, and reading the stream", 0.5),
    Section(
        "sustained",
        "half an hour at full load",
        40,
        script("sustained.py"),
        "--seconds 10",
        chart="--chart benches/results/sustained.svg",
    ),
    Section(
        "month",
        "20 and 200 million stored readings",
        120,
        script("month.py"),
        "--readings 200000 --missed 20000 --standby-rate 1000",
    ),
    Section("background", "beside background work", 2.5, script("comparisons.py", "--part background"), "--quick"),
    Section("scaling", "3, 6 and 9 nodes; one partition", 3, script("scaling.py"), f"{BRIEFLY} --nodes 3,6"),
    Section("cost", "the cost of a message", 2, script("comparisons.py", "--part cost"), "--quick"),
    side_by_side("memory", "memory of idle connections", 3.5, quick="--idle 200 --only roost"),
    Section("soak", "memory over ten million operations", 7, script("single_node.py", "--part soak"), "--quick"),
    Section("million", "a million devices", 4, script("fleet_scenarios.py", "--part million"), "--quick"),
    Section("scenarios", "a fleet in failures", 7, script("fleet_scenarios.py", "--part scenarios"), "--quick"),
    Section("history", "a device's history", 3, script("history.py"), "--quick"),
    Section(
        "kafka-clients",
        "Kafka clients, against Apache Kafka",
        25,
        script("kafka.py", python=TEST_PYTHON),
        "--readings 200000 --rounds 1 --seconds 3",
    ),
    Section("alarms", "alarms and the fleet's values", 12, script("alarms.py"), "--quick"),
    Section("alarm-rules", "new rules, windows and mails", 9, script("alarm_rules.py"), "--quick"),
    Section("reports", "reports", 4, script("reports.py"), "--quick"),
    Section("summaries", "a year of summaries", 8, script("summaries.py"), "--quick"),
    Section("customers", "customers' views", 4, script("customers.py"), "--quick"),
    Section("bulk", "slow webhooks and long commands", 4, script("bulk.py"), "--quick"),
    Section("tokens", "tokens and the IP filter", 1, script("tokens.py"), "--quick"),
    Section("archive", "continuous backup", 3, script("archive.py"), "--quick"),
    Section("standby", "a standby site", 3.5, script("standby.py"), "--quick"),
    Section("backup", "backup and restore", 6, script("backup.py", "--gigabytes 5"), "--devices 1000 --gigabytes 0"),
    Section("neighbours", "long requests", 3, script("single_node.py", "--part neighbours"), "--quick"),
    Section(
        "imports",
        "imports from each form of file",
        2,
        'python3 -B benches/import_forms.py --roost "$BINARIES/roost" --nodes 1 --first-address 127.0.30.1',
        "--lines 1000 --rounds 1",
    ),
    Section("partitions", "4 partitions against 16", 1.5, script("comparisons.py", "--part partitions"), "--quick"),
    Section("idle-hubs", "idle hubs", 1.5, 'python3 -B benches/idle_hubs.py "$BINARIES/roost"', "--hubs 2"),
    Section("uploads", "file upload", 1.5, script("uploads.py", "--rounds 1"), "--megabytes 20"),
    Section("jobs", "jobs", 1, script("jobs.py"), "--devices 1000"),
    Section("routes", "routes", 5, script("routes.py", "--rounds 3", TEST_PYTHON), "--rounds 1"),
    Section(
        "tunnels",
        "tunnels",
        1,
        script("tunnels.py", "--rounds 1 --seconds 3", TEST_PYTHON),
        "--seconds 1 --streams 20 --megabytes 50",
    ),
    Section("limits", "rate limits", 1.5, script("limits.py"), "--quick"),
    Section("plain", "plain MQTT", 5, script("plain.py"), "--quick"),
    Section("provisioning", "provisioning and IoT Edge", 2.5, script("provisioning.py"), "--quick"),
    Section("certificates", "issued certificates", 2, script("certificates.py"), "--count 20"),
    Section("dashboard", "the dashboard", 3, DASHBOARD, "1000 1"),
]
