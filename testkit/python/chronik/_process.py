"""Finds the binary, and runs "chronik dev" as a child process."""

import json
import os
import subprocess
import tempfile
from collections.abc import Sequence
from importlib import metadata
from pathlib import Path
from typing import Any

STOP_SECONDS = 60
_DISTRIBUTION = "chronik"  # deploy/wheel writes the name of the wheel here


class ChronikError(Exception):
    """Chronik has refused something, or has failed. The text is Chronik's own message."""


def find_program() -> str | Path:
    """Returns the binary that the environment names, or else that of this wheel. The PATH may have another version."""
    if named := os.environ.get("CHRONIK_TEST_BINARY"):
        return named
    try:
        files = metadata.files(_DISTRIBUTION) or []
    except metadata.PackageNotFoundError:
        files = []
    # The list of files is wrong after "pip install --target", which puts the program beside the package.
    places = [Path(__file__).parent.parent / "bin" / "chronik"]
    places += [Path(file.locate()) for file in files if file.name == "chronik"]
    for place in places:
        if place.is_file():
            return place.resolve()
    raise ChronikError("the chronik binary is missing: install the wheel again")


class Process:
    """One run of "chronik dev". It ends by itself, and removes its data, when this interpreter ends."""

    def __init__(self, command: Sequence[str]) -> None:
        self.stopped = False
        self._last_messages = ""
        # A pipe would fill up, because nobody reads the messages while the tests run. Stdout gets only one line.
        self._messages = tempfile.TemporaryFile()
        try:
            # In its own session the cluster does not get Ctrl-C, so the tests can close their clients first.
            self._child = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=self._messages, start_new_session=True
            )
        except OSError as error:
            self._messages.close()
            raise ChronikError(f"cannot run {command[0]}: {error.strerror}") from error

    def wait_ready(self) -> dict[str, Any]:
        """Returns the line of JSON with the addresses. If there is none, the process is stopped."""
        assert self._child.stdout is not None
        try:
            line = self._child.stdout.readline()
            if line:
                ready: dict[str, Any] = json.loads(line)
                return ready
        except BaseException:  # also Ctrl-C
            self._end()
            raise
        raise ChronikError(f"the cluster has not started:\n{self._end()}")

    def stop(self) -> None:
        """Waits until the nodes and their data are gone."""
        messages = self._end()
        if self._child.returncode != 0:
            raise ChronikError(f"chronik dev has ended with the code {self._child.returncode}:\n{messages}")

    def messages(self) -> str:
        """Returns what the process has written to stderr."""
        if self._messages.closed:
            return self._last_messages
        file = self._messages.fileno()
        # The process shares the position in the file, and pread() leaves that where it is.
        return os.pread(file, os.fstat(file).st_size, 0).decode(errors="replace").strip()

    def _end(self) -> str:
        """Ends the process, and returns its messages."""
        self.stopped = True
        with self._messages, self._child:
            self._child.terminate()
            try:
                self._child.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                self._child.kill()
            self._last_messages = self.messages()
            return self._last_messages
