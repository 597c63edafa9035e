"""Debezium's connector for PostgreSQL, in Kafka Connect: a snapshot, then inserts, updates and deletes, while a node
and the worker are killed. Each change arrives at least once. usage: debezium.py CLASSPATH"""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager

from cluster import Cluster, free_base
from connect import Worker, read, wait

ROWS = 500

# These are the values of Kafka's example for a distributed worker.
SETTINGS = """
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
offset.flush.interval.ms=10000
"""


@contextmanager
def postgres() -> Iterator[str]:
    """Runs an empty PostgreSQL on loopback, and yields its port."""
    port, user = str(free_base()), "nobody" if os.geteuid() == 0 else None  # it refuses to run as root
    with tempfile.TemporaryDirectory() as data:
        if user:
            shutil.chown(data, user)
        subprocess.run(["initdb", "--username=postgres", "--auth=trust", "--no-sync", "--encoding=UTF8", "."],
                       cwd=data, user=user, check=True, stdout=subprocess.DEVNULL, timeout=60)
        command = ["postgres", "-D", ".", "-h", "127.0.0.1", "-p", port, "-k", "", "-c", "wal_level=logical"]
        with subprocess.Popen(command, cwd=data, user=user) as server:
            try:
                ready = ["pg_isready", "-q", "-h", "127.0.0.1", "-p", port, "-U", "postgres"]
                wait("PostgreSQL serves", lambda: subprocess.call(ready) == 0)
                yield port
            finally:
                server.send_signal(signal.SIGINT)


def changes(c: Cluster) -> list[tuple[str, int]]:
    """Returns the operation and the row of each event."""
    events = [json.loads(value)["payload"] for value in read(c, "shop.public.orders") if value]
    return [(e["op"], (e["after"] or e["before"])["id"]) for e in events]


def main() -> None:
    with postgres() as port, Cluster() as c, Worker(c, sys.argv[1], SETTINGS) as worker:
        wanted: set[tuple[str, int]] = set()

        def change(sql: str, operation: str, first: int) -> None:
            subprocess.run(["psql", "-qX", "-h", "127.0.0.1", "-p", port, "-U", "postgres", "-c", sql],
                           check=True, timeout=60)
            wanted.update((operation, row) for row in range(first, first + ROWS))

        def arrived(what: str) -> None:
            wait(f"the events of the {what} arrive", lambda: set(changes(c)) == wanted)

        change("create table orders (id int primary key, paid bool);"
               f"insert into orders select generate_series(1, {ROWS})", "r", 1)
        worker.create("shop", {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput",
            "topic.prefix": "shop", "database.hostname": "127.0.0.1", "database.port": port,
            "database.user": "postgres", "database.dbname": "postgres"})
        arrived("snapshot")

        victim = c.leader("shop.public.orders-0")
        change(f"insert into orders select generate_series({ROWS + 1}, {2 * ROWS})", "c", ROWS + 1)
        c.kill(victim)
        change(f"update orders set paid = true where id <= {ROWS}", "u", 1)
        arrived("inserts and updates")

        # The next worker must find this offset. Otherwise it makes a new snapshot, whose events are not wanted.
        wait("an offset after the snapshot is stored",
             lambda: any("snapshot" not in o["offset"] for o in worker.ask("/connectors/shop/offsets")["offsets"]))
        worker.kill()
        c.restart(victim)
        change(f"delete from orders where id <= {ROWS}", "d", 1)
        worker.start()
        arrived("deletes")
        wait("each delete has a tombstone", lambda: read(c, "shop.public.orders").count("") >= ROWS)

        print(f"ok   debezium: {len(wanted)} changes in {len(changes(c))} events, with a node and the worker killed")


if __name__ == "__main__":
    main()
