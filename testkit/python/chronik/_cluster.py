"""The cluster with its addresses and its faults."""

import copy
import http.client
import json
import os
import sys
import uuid
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlencode, urlsplit

from ._process import ChronikError, Process, find_program

# Chronik's own limits are shorter, so this one ends only the wait for a process that hangs.
ANSWER_SECONDS = 300
# The lowest api_version of "chronik dev" that has all that this package uses.
API_VERSION = 1
WARNING = "chronik: warning: "


def show_warning(line: str) -> None:
    """The plugin for pytest replaces this. warnings.warn() would fail the tests that run with "-W error"."""
    print(line, file=sys.stderr)


def files_of(apply: str | os.PathLike[str] | Sequence[str | os.PathLike[str]] | None) -> list[str]:
    """Returns the option apply as a list."""
    if isinstance(apply, (str, os.PathLike)):
        return [os.fspath(apply)]
    return [os.fspath(file) for file in apply or ()]


@dataclass(frozen=True)
class Node:
    """The addresses of one node. They stay the same when the node starts again."""

    id: int
    kafka: str
    admin: str
    registry: str


class Cluster:
    """A running cluster on free ports. stop(), or the end of a with block, removes it with its data.

    A fault takes one of: the id of a node, a topic (the leader of its partition, by default of partition 0), or a group
    (its coordinator). It returns the id of that node when the fault is in effect. ChronikError says why it is not.
    """

    bootstrap: str
    """The value for a client's setting bootstrap.servers."""
    registry: str
    """The URL of the schema registry."""
    admin: str
    """The URL of the admin API and the web console."""
    control: str
    """The URL that takes requests for faults."""
    dir: Path
    """The directory with the data and the logs of the nodes."""
    client_file: Path | None
    """In a secure cluster, the client properties file with the administrator's credentials."""
    nodes: tuple[Node, ...]
    env: dict[str, str]
    """The environment variables that "chronik dev run" gives to its command."""

    def __init__(
        self,
        *,
        nodes: int = 3,
        apply: str | os.PathLike[str] | Sequence[str | os.PathLike[str]] | None = None,
        settings: Mapping[str, str | int | bool] | None = None,
        secure: bool = False,
        program: str | os.PathLike[str] | None = None,
    ) -> None:
        """Starts the cluster, and waits until it is ready.

        apply is a file with topics, schemas and sample records, or a list of them. settings are those of the nodes.
        secure turns on TLS, authentication and ACLs. program is the binary. The default is the file in
        CHRONIK_TEST_BINARY, or else the one in the wheel.
        """
        if settings and not hasattr(settings, "items"):
            raise ChronikError('settings: want a dict, such as {"topic.auto_create": False}')
        command = [os.fspath(program or find_program()), "dev", "--base-port=0", "--json", f"--nodes={nodes}"]
        command += [f"--apply={file}" for file in files_of(apply)]
        for key, value in (settings or {}).items():
            command.append(f"--set={key}={value if isinstance(value, str) else json.dumps(value)}")
        if secure:
            command.append("--secure")
        self._process = Process(command)
        ready = self._process.wait_ready()
        if ready.get("api_version", 0) < API_VERSION:
            with suppress(ChronikError):  # the version matters more
                self._process.stop()
            raise ChronikError(
                f"the chronik binary is too old for this package: replace {command[0]} with that of the package's release"
            )

        self._test: str | None = None
        self.bootstrap = ready["bootstrap"]
        self.registry = ready["registry"]
        self.admin = ready["admin"]
        self.control = ready["control"]
        self.dir = Path(ready["dir"])
        self.client_file = Path(ready["client_file"]) if secure else None
        self.nodes = tuple(Node(n["id"], n["kafka"], n["admin"], n["registry"]) for n in ready["nodes"])
        self.env = ready["env"]

    def __enter__(self) -> "Cluster":
        return self

    def __exit__(self, *_: object) -> None:
        if self._test is None:
            self.stop()
        else:
            self.reset()

    def __repr__(self) -> str:
        return f"<Cluster {self.bootstrap}>"

    def stop(self) -> None:
        """Stops the nodes, removes their data, and shows the warnings. A second call does nothing."""
        if not self._process.stopped:
            self._process.stop()
            for line in self.warnings():
                show_warning(line)

    def for_test(self) -> "Cluster":
        """Returns this cluster for one of several tests that run in threads.

        There, heal(), reset() and assert_fired() leave out the faults of the other tests. The test must call reset(), or
        use a with block, which does that.
        """
        own = copy.copy(self)
        own._test = uuid.uuid4().hex
        return own

    def logs(self, lines: int = 10) -> str:
        """Returns the last messages of "chronik dev" and of each node."""
        texts = {"chronik dev": self._process.messages()}
        for path in sorted(self.dir.glob("node-*.log")):
            texts[path.name] = path.read_text(errors="replace")
        return "\n".join(f"{name}: {line}" for name, text in texts.items() for line in text.splitlines()[-lines:])

    def warnings(self) -> list[str]:
        """Returns the warnings so far, such as one about an ignored environment variable, or a node that has exited."""
        return [line for line in self._process.messages().splitlines() if line.startswith(WARNING)]

    def kill(
        self,
        node: int | None = None,
        *,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
    ) -> int:
        """Kills a node with SIGKILL."""
        return self._fault("kill", node=node, topic=topic, partition=partition, group=group)

    def restart(
        self,
        node: int | None = None,
        *,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
        wait: float = 60,
    ) -> int:
        """Starts a node again, and waits up to the given seconds until it is ready. If it runs, it is killed first.

        A node is ready only together with a majority, so start the first of several dead nodes with wait=0.
        """
        answer = self._post("restart", node=node, topic=topic, partition=partition, group=group, wait=f"{wait:f}s")
        if wait > 0 and not answer["ready"]:
            raise ChronikError(f"restart: node {answer['node']} has started, but is not ready after {wait:g} s")
        return int(answer["node"])

    def wipe(self, node: int) -> int:
        """Removes the data of a node that was killed."""
        return self._fault("wipe", node=node)

    def freeze(
        self,
        node: int | None = None,
        *,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
    ) -> int:
        """Pauses a node. Its connections stay open, but it does not answer."""
        return self._fault("freeze", node=node, topic=topic, partition=partition, group=group)

    def cut_off(
        self,
        node: int | None = None,
        *,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
        clients: bool = False,
    ) -> int:
        """Separates a node from the other nodes, and on request also from its clients."""
        return self._fault("cut-off", node=node, topic=topic, partition=partition, group=group, clients=clients)

    def slow_down(
        self,
        node: int | None = None,
        *,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
        seconds: float = 0.2,
    ) -> int:
        """Delays all that clients and other nodes send to a node."""
        return self._fault("slow-down", node=node, topic=topic, partition=partition, group=group, delay=f"{seconds:f}s")

    def move_leader(self, topic: str, partition: int = 0, *, to: int | None = None) -> int:
        """Lets another node lead a partition, and returns its id."""
        return self._fault("move-leader", topic=topic, partition=partition, to=to)

    def move_coordinator(self, group: str, *, to: int | None = None) -> int:
        """Lets another node coordinate a group, and returns its id."""
        return self._fault("move-coordinator", group=group, to=to)

    def fail_next(self, request: str, error: str, *, count: int = 1) -> None:
        """Lets the next requests of a kind fail, on whichever node, without any effect.

        request and error are Kafka's names, such as "Produce" and "NOT_ENOUGH_REPLICAS".
        """
        self._post("fail-next", request=request, error=error, count=count)

    def assert_fired(self, *, wait: float = 10) -> None:
        """Raises ChronikError unless each error of fail_next has fired, or does so within the given seconds."""
        self._post("assert-fired", wait=f"{wait:f}s")

    def heal(self, node: int | None = None) -> None:
        """Undoes freeze, cut_off and slow_down of a node. Without one it heals all, and also undoes fail_next."""
        self._post("heal", node=node)

    def reset(self) -> None:
        """Heals all nodes, starts those that do not run, and waits until they are ready. Topics and records stay.

        Each injected error that has not fired causes a warning.
        """
        for text in self._post("reset", quiet=True)["warnings"]:
            show_warning(WARNING + text)

    def _fault(self, action: str, **parameters: str | int | None) -> int:
        return int(self._post(action, **parameters)["node"])

    def _post(self, action: str, **parameters: str | int | None) -> Any:
        if self._process.stopped:  # by now, the port may belong to another cluster
            raise ChronikError(f"{action}: the cluster is stopped")
        url = urlsplit(self.control)
        parameters["test"] = self._test
        query = urlencode({name: value for name, value in parameters.items() if value is not None})
        try:
            # urllib would send the request to the proxy that the environment names.
            with closing(http.client.HTTPConnection(url.netloc, timeout=ANSWER_SECONDS)) as connection:
                connection.request("POST", f"{url.path}/{action}?{query}")
                response = connection.getresponse()
                answer = json.load(response)
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise ChronikError(f"{action}: no response from chronik dev: {error}") from error
        if response.status >= 400:
            raise ChronikError(f"{action}: {answer['error']}\n{answer.get('hint', '')}".strip())
        return answer
