"""Spark's Structured Streaming copies a topic, while a node is killed. Then Spark is killed, and continues from its
checkpoint. Each record arrives at least once, which is what its sink for Kafka promises. usage: spark.py CLASSPATH"""

import os
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from cluster import BINARY, Cluster
from connect import read, wait

ROUND = 2000

# spark-submit opens these packages, too.
OPENS = ["java.lang", "java.lang.invoke", "java.nio", "sun.nio.ch", "sun.security.action", "sun.util.calendar"]


@contextmanager
def job(c: Cluster) -> Iterator[None]:
    """Runs the job, and kills it at the end."""
    command = ["java", "-Xmx512m", "-XX:TieredStopAtLevel=1", f"-Djava.io.tmpdir={c.dir}", "-cp", sys.argv[1],
               *(f"--add-opens=java.base/{name}=ALL-UNNAMED" for name in OPENS),
               "Copy", ",".join(c.bootstrap()), f"{c.dir}/checkpoint"]
    with subprocess.Popen(command, cwd=c.dir, env=os.environ | {"SPARK_LOCAL_IP": "127.0.0.1"}) as process:
        try:
            yield
        finally:
            process.kill()


def main() -> None:
    with Cluster() as c:
        sent: list[str] = []

        def chronik(*args: str, lines: str = "") -> None:
            subprocess.run([BINARY, *args, "--bootstrap", ",".join(c.bootstrap())], input=lines, text=True, check=True,
                           stdout=subprocess.DEVNULL, timeout=60)

        def send() -> None:
            numbers = [str(n) for n in range(len(sent), len(sent) + ROUND)]
            chronik("produce", "in", "--key-separator", ";", "--quiet", lines="".join(f"{n};{n}\n" for n in numbers))
            sent.extend(numbers)

        def arrived() -> None:
            wait(f"{len(sent)} records arrive", lambda: set(read(c, "out")) == set(sent))

        for topic in "in", "out":
            chronik("topic", "create", topic, "--partitions", "3")
        send()
        with job(c):
            arrived()
            victim = c.leader("in-0")
            send()
            c.kill(victim)
            arrived()
            assert len(read(c, "out")) == len(sent), "the kill of a node has doubled records"

        c.restart(victim)
        send()
        with job(c):
            arrived()

        got = Counter(read(c, "out"))
        assert all(got[n] == 1 for n in sent[:ROUND]), "the second job has not continued from the checkpoint"
        print(f"ok   spark: {len(sent)} records in {got.total()} copies, although a node and Spark were killed")


if __name__ == "__main__":
    main()
