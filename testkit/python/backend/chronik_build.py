"""The build backend (PEP 517) with which pip installs Chronik from its sources.

It builds the binary with Go, and packs it with deploy/wheel, as a release does. pip calls it in the checkout's root.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path


class UnsupportedOperation(Exception):
    """Tells the caller to build the wheel without a source distribution."""


def build_sdist(sdist_directory: str, config_settings: Mapping[str, object] | None = None) -> str:
    """Refuses, because the repository is the only source distribution."""
    raise UnsupportedOperation("Chronik has no source distribution: build a wheel from the checkout")


def build_wheel(
    wheel_directory: str, config_settings: Mapping[str, object] | None = None, metadata_directory: str | None = None
) -> str:
    """Writes the wheel for this machine, and returns the name of its file."""
    if sys.platform not in ("linux", "darwin"):
        sys.exit("Chronik's Python package needs Linux or macOS. On Windows, use WSL.")
    if sys.version_info < (3, 15):  # pip would say so only after the build
        sys.exit("Chronik's Python package needs Python 3.15 or later.")
    if shutil.which("go") is None:
        sys.exit(
            "Chronik is built with Go, but the go command is not on the PATH. "
            "Install Go from https://go.dev/dl/ and try again, or install the wheel of a release."
        )
    with tempfile.TemporaryDirectory() as work:
        program = os.path.join(work, "chronik")
        _run("go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", program, "./cmd/chronik")
        version = json.loads(_run(program, "version", "--json"))["version"]
        notices = Path(work, "NOTICES.txt")
        notices.write_bytes(_run("bash", "deploy/package/notices.sh", program))
        flags = ["-binary", program, "-notices", str(notices), "-version", version, "-out", work]
        _run("go", "run", "-trimpath", "./deploy/wheel", *flags)
        [wheel] = Path(work).glob("*.whl")
        shutil.copy(wheel, wheel_directory)
        return wheel.name


def _run(*command: str) -> bytes:
    """Returns the output of a command. Its errors go to pip, which shows them."""
    # The program is for this machine, and by default it needs no C compiler.
    env = {"CGO_ENABLED": "0", **os.environ, "GOOS": "", "GOARCH": "", "GOWORK": "off"}
    result = subprocess.run(command, env=env, stdout=subprocess.PIPE)
    if result.returncode != 0:
        sys.exit(f"Chronik was not built: '{' '.join(command[:2])}' has ended with the code {result.returncode}.")
    return result.stdout
