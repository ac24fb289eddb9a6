"""Follows guides/grafana.md with the demo fleet and PostgreSQL, and runs the panel's query without Grafana.

grafana_guide.py ROOST FOLDER ADDRESS
"""

import contextlib
import re
import sys
import tempfile
from pathlib import Path

from dev_cluster import DevCluster, until
from guides import ROOT, Expect, Shell, follow

sys.path.insert(0, str(ROOT / "chaos/targets"))
from databases import Postgres  # noqa: E402

GUIDE = (ROOT / "docs/guides/grafana.md").read_text()
EXPECTED = {
    "endpoint test": Expect(r"target +ok.*right +ok"),
    "endpoint list": Expect(r"db +postgresql +healthy +\d+ +0 +0", repeat=True),
    "^psql": Expect(r"°C.*\(3 rows\)", repeat=True),
}
# What Grafana makes of its macros, for the last 15 minutes in steps of 10 seconds.
MACROS = {
    "$__timeGroupAlias(time, $__interval)": 'floor(extract(epoch FROM time) / 10) * 10 AS "time"',
    "$__timeFilter(time)": "time BETWEEN now() - interval '15 minutes' AND now()",
}
LINES = {"cold-room-01", "cold-room-02", *(f"freezer-gateway freezer-{number}" for number in range(1, 5))}


def follow_guide(shell, postgres):
    replacements = {
        # The guide's user `roost` must not be the server's superuser, which has the same name.
        "USER roost": "USER hub",
        "TO roost": "TO hub",
        "roost@127.0.0.1": f"hub@{postgres.host}:{postgres.port}",
        "sudo -u postgres psql": f"psql -v ON_ERROR_STOP=1 {postgres.url()}",
        "psql -h 127.0.0.1": f"PGPASSWORD=GRAFANA_PASSWORD psql -h {postgres.host} -p {postgres.port}",
    }
    text = GUIDE.replace("```sh no_run", "```sh")
    follow(shell, [("grafana", text)], {"grafana": EXPECTED}, lambda command: replace_all(command, replacements))


def check_query(shell, postgres):
    (query,) = re.findall(r"```sql\n(.*?)```", GUIDE, re.DOTALL)

    def rows(statement):
        url = f"postgresql://grafana:GRAFANA_PASSWORD@{postgres.host}:{postgres.port}/iot"
        status, log = shell.run(f"psql {url} -XAt <<'SQL'\n{statement}\nSQL")
        assert status == 0, log.read_text()
        return [line.split("|") for line in log.read_text().splitlines()]

    until("a line for each sensor", lambda: {row[1] for row in rows(replace_all(query, MACROS))} == LINES)
    hours = """SELECT device_id, count(DISTINCT date_trunc('hour', time, 'UTC')) FROM readings
        WHERE measurement = 'energy' GROUP BY 1"""
    until("100 days of each meter", lambda: sum(int(count) > 100 * 24 for _, count in rows(hours)) == 6)


def replace_all(text, replacements):
    for old, new in replacements.items():
        text = text.replace(old, new)
    return text


def main():
    binary, folder, address = sys.argv[1:]
    with contextlib.ExitStack() as stack:
        cluster = DevCluster(binary, folder, "--demo", "--nodes", "1", "--first-address", address)
        stack.callback(cluster.close)
        home, data = (Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="roost-grafana-"))) for _ in range(2))
        postgres = Postgres(data, address, cluster.folder)
        stack.callback(postgres.kill)
        postgres.begin()
        (home / "roost").symlink_to(Path(binary).resolve())
        (home / "roost-data").symlink_to(cluster.folder.resolve())
        shell = stack.enter_context(contextlib.closing(Shell(home)))
        shell.run(f"PATH=~:{Path(postgres.tool('psql')).parent}:$PATH")
        for name in ("temperature", "energy"):
            shell.check(f"roost measurement show {name}", Expect(repeat=True))
        follow_guide(shell, postgres)
        check_query(shell, postgres)
    print("ok")


if __name__ == "__main__":
    main()
