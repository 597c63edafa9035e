"""Installs the checkout with pip, which builds the program."""

import os
import subprocess
import sys
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[3]


def install(target: Path, **env: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "pip", "install", "--no-index", "--target", str(target), str(CHECKOUT)]
    return subprocess.run(command, env={**os.environ, **env}, capture_output=True, text=True)


def test_pip_builds_the_program(tmp_path: Path) -> None:
    # With the setting of the other builds, Go takes the packages from its cache.
    cgo = subprocess.check_output(["go", "env", "CGO_ENABLED"], text=True).strip()
    result = install(tmp_path, CGO_ENABLED=cgo)
    assert result.returncode == 0, result.stderr
    version = subprocess.check_output([tmp_path / "bin" / "chronik", "version"], text=True).split()[1]
    assert b"go.etcd.io/raft" in (tmp_path / f"chronik-{version}.dist-info/licenses/NOTICES.txt").read_bytes()
    assert (tmp_path / "chronik" / "pytest_plugin.py").is_file()


def test_the_error_says_that_go_is_missing(tmp_path: Path) -> None:
    result = install(tmp_path, PATH=str(tmp_path))
    assert result.returncode != 0
    assert "the go command is not on the PATH" in result.stderr
    assert "Traceback" not in result.stderr
