import os
from pathlib import Path

from chdb.session import Session
from common import BROKER, GROUP, PASSWORD, TOPIC, stopped

ca = f"<ssl_ca_location>{os.environ['SSL_CERT_FILE']}</ssl_ca_location>"
Path("config.xml").write_text(f"<clickhouse><kafka>{ca}</kafka></clickhouse>")
session = Session(":memory:?config-file=config.xml")
session.query(f"""
    CREATE TABLE hub (body String) ENGINE = Kafka('{BROKER}', '{TOPIC}', '{GROUP}', 'RawBLOB')
    SETTINGS kafka_security_protocol = 'sasl_ssl', kafka_sasl_mechanism = 'PLAIN',
        kafka_sasl_username = '$ConnectionString', kafka_sasl_password = '{PASSWORD}';
    CREATE MATERIALIZED VIEW events ENGINE = Memory AS
    SELECT _partition AS partition, _offset AS offset, toUnixTimestamp64Milli(_timestamp_ms) AS time, _key AS key,
        arrayStringConcat(arrayMap((name, value) -> name || '=' || value, _headers.name, _headers.value), ',') AS pairs,
        body
    FROM hub""")
printed = 0
while not stopped.wait(0.5):
    rows = str(session.query(f"SELECT 'event', * FROM events OFFSET {printed} SETTINGS max_threads = 1", "TSVRaw"))
    printed += rows.count("\n")
    print(rows, end="", flush=True)
session.query("DROP TABLE hub SYNC")
session.close()
