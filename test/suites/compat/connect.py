"""Kafka Connect: an exactly-once source writes the lines of a file, and a sink writes them to another one, while the
worker and a node are killed. The topic has each line once, and the sink loses none. usage: connect.py CLASSPATH"""

import json
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

from cluster import BINARY, Cluster, eventually, free_base

# plugin.discovery only shortens the start.
REQUIRED = """
bootstrap.servers={boot}
listeners=http://127.0.0.1:{port}
group.id=connect
offset.storage.topic=connect-offsets
config.storage.topic=connect-configs
status.storage.topic=connect-status
plugin.discovery=service_load
"""

SETTINGS = """
exactly.once.source.support=enabled
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
"""


class Worker:
    """A worker in distributed mode. It writes its warnings to stderr."""

    def __init__(self, c: Cluster, classpath: str, settings: str) -> None:
        self.port = free_base()
        file = Path(c.dir, "worker.properties")
        file.write_text(REQUIRED.format(boot=",".join(c.bootstrap()), port=self.port) + settings)
        self.command = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
                        "-cp", classpath, "org.apache.kafka.connect.cli.ConnectDistributed", str(file)]

    def __enter__(self) -> "Worker":
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def start(self) -> None:
        self.process = subprocess.Popen(self.command)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def ask(self, path: str, put: dict[str, str] | None = None) -> Any:
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}{path}")
        if put is not None:
            request.method, request.data = "PUT", json.dumps(put).encode()
            request.add_header("Content-Type", "application/json")
        with urllib.request.urlopen(request, timeout=60) as answer:
            return json.load(answer)

    def create(self, name: str, config: dict[str, str]) -> None:
        wait("the worker is healthy", lambda: self.ask("/health"))
        self.ask(f"/connectors/{name}/config", config)


def wait(what: str, check: Callable[[], object]) -> None:
    """Waits until check returns something true. It pauses, because most checks start a process."""
    def slowly() -> object:
        time.sleep(0.5)
        return check()
    eventually(120, what, slowly)


def read(c: Cluster, topic: str) -> list[str]:
    """Returns the committed values of a topic. A tombstone is empty, and a topic that is not there yet has none."""
    command = [BINARY, "consume", topic, "--bootstrap", ",".join(c.bootstrap()), "--from-beginning", "--exit-at-end",
               "--isolation", "read_committed"]
    return subprocess.run(command, capture_output=True, text=True, timeout=60).stdout.splitlines()


def main() -> None:
    with Cluster() as c, Worker(c, sys.argv[1], SETTINGS) as worker:
        source, sink = Path(c.dir, "source"), Path(c.dir, "sink")
        lines = [f"line-{i}" for i in range(1000)]

        def write(some: list[str]) -> None:
            with source.open("a") as f:
                f.writelines(line + "\n" for line in some)

        def arrived(n: int) -> None:
            # The source keeps its last lines until the file grows.
            wait(f"{n} lines arrive", lambda: set(sink.read_text().split()) >= set(lines[:n]))

        write(lines[:500])
        worker.create("source", {"connector.class": "FileStreamSource", "file": str(source), "topic": "lines",
                                 "exactly.once.support": "required", "batch.size": "50"})
        worker.create("sink", {"connector.class": "FileStreamSink", "file": str(sink), "topics": "lines"})
        arrived(400)

        worker.kill()
        c.kill(c.leader("lines-0"))
        write(lines[500:])
        worker.start()
        arrived(900)

        got = read(c, "lines")
        assert len(got) >= 900 and got == lines[:len(got)], f"lines are missing or doubled: {got}"
        print(f"ok   connect: {len(got)} lines exactly once, although the worker and a node were killed")


if __name__ == "__main__":
    main()
