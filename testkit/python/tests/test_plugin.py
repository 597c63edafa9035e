"""Runs small test suites with the fixtures of an installed wheel. examples/testing.sh runs this."""

import subprocess
import sys
from pathlib import Path

import pytest

pytest_plugins = ["pytester"]


def test_options_marks_and_undone_faults(pytester, monkeypatch):
    pytester.makeini("""
        [pytest]
        chronik_nodes = 1
        chronik_apply = topics.yaml
        chronik_settings =
            topic.default_partitions = 7
    """)
    pytester.makefile(".yaml", topics="topics: {orders: {}}")
    pytester.makepyfile(**{"tests/test_suite": """
        import json, os, subprocess, pytest

        def topics():
            rows = subprocess.check_output(["chronik", "topic", "list", "--json"])
            return {row["topic"]: row["partitions"] for row in json.loads(rows)}

        def test_fails_with_a_dead_node(chronik):
            subprocess.run(["chronik", "topic", "create", "shared"], check=True)
            chronik.kill(1)
            assert False

        def test_freezes(chronik_session):
            assert "CHRONIK_DEV_URL" not in os.environ
            chronik_session.freeze(1)

        def test_finds_no_fault(chronik):
            assert topics() == {"orders": 7, "shared": 7}

        @pytest.mark.chronik(nodes=2)
        def test_has_its_own(chronik):
            assert len(chronik.nodes) == 2
            assert topics() == {"orders": 7}

        @pytest.mark.chronik(apply="missing.yaml")
        def test_cannot_start(chronik):
            pass
    """})
    monkeypatch.chdir("tests")  # the path of the file is relative to the configuration
    result = pytester.runpytest("--strict-markers")
    result.assert_outcomes(passed=3, failed=1, errors=1)
    result.stdout.fnmatch_lines(["the cluster has not started:", "*missing.yaml*"], consecutive=True)
    result.stdout.fnmatch_lines(["*Captured log of Chronik*", "node-1.log: *"])


def test_warnings_are_shown_and_fail_nothing(pytester, monkeypatch):
    monkeypatch.setenv("CHRONIK_TOPIC_AUTOCREATE", "false")
    pytester.makepyfile("def test_one(chronik): pass")
    result = pytester.runpytest("-o", "chronik_nodes=1", "-W", "error")
    result.assert_outcomes(passed=1)
    result.stdout.fnmatch_lines(["*CHRONIK_TOPIC_AUTOCREATE*did you mean CHRONIK_TOPIC_AUTO_CREATE*"])


def test_an_unused_error_is_a_warning_of_its_test(pytester):
    pytester.makepyfile("""
        import pytest

        def test_shared(chronik): chronik.fail_next("EndTxn", "PRODUCER_FENCED")

        @pytest.mark.chronik
        def test_own(chronik): chronik.fail_next("Produce", "INVALID_RECORD")

        def test_last(chronik): chronik.assert_fired(wait=0)
    """)
    result = pytester.runpytest("-o", "chronik_nodes=1", "-W", "error")
    result.assert_outcomes(passed=3, warnings=2)
    result.stdout.fnmatch_lines(["*::test_shared", "*PRODUCER_FENCED*"], consecutive=True)
    result.stdout.fnmatch_lines(["*::test_own", "*INVALID_RECORD*"], consecutive=True)


def test_broken_shared_cluster_ends_the_run(pytester):
    pytester.makepyfile("""
        def test_breaks(chronik): chronik.stop()
        def test_next(chronik): pass
    """)
    result = pytester.runpytest("-o", "chronik_nodes=1")
    result.assert_outcomes(passed=1, errors=1)
    result.stdout.fnmatch_lines(["*test_breaks has broken the shared cluster*"])


@pytest.mark.parametrize("option, message", [("nodes=three", "want a number"), ("settings=a", "want KEY=VALUE")])
def test_bad_options(pytester, option, message):
    pytester.makepyfile("def test_one(chronik): pass")
    result = pytester.runpytest("-o", "chronik_" + option)
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines([f"chronik_*{message}"])


def test_misspelled_mark(pytester):
    pytester.makepyfile("import pytest\n@pytest.mark.chronik(node=1)\ndef test_one(chronik): pass")
    pytester.runpytest().stdout.fnmatch_lines(["the mark chronik has no argument node: want nodes, apply, *"])


@pytest.mark.parametrize("table", ["tool.pytest", "tool.pytest.ini_options"])
@pytest.mark.parametrize("nodes", ["1", '"1"'])
def test_nodes_in_toml(pytester, table, nodes):
    pytester.makepyprojecttoml(f"[{table}]\nchronik_nodes = {nodes}")
    pytester.makepyfile("""
        def test_one(chronik):
            assert len(chronik.nodes) == 1
    """)
    pytester.runpytest().assert_outcomes(passed=1)


def test_each_worker_has_its_own_cluster(pytester):
    pytester.makepyfile("""
        def test_one(chronik, worker_id):
            with open(worker_id + ".dir", "w") as file:
                file.write(str(chronik.dir))
    """)
    pytester.runpytest("-n", "2", "--dist", "each", "-o", "chronik_nodes=1").assert_outcomes(passed=2)
    dirs = {Path(file.read_text()) for file in pytester.path.glob("*.dir")}
    assert len(dirs) == 2 and not any(dir.exists() for dir in dirs)


def test_ctrl_c_lets_clients_close_first(pytester):
    pytester.makepyfile("""
        import os, pathlib, signal, pytest

        @pytest.fixture
        def client(chronik):
            yield
            chronik.restart(1)
            pathlib.Path("closed").write_text(str(chronik.dir))

        def test_one(client):
            signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job ignores it
            os.killpg(0, signal.SIGINT)  # as a terminal does
            signal.pause()
    """)
    done = subprocess.run([sys.executable, "-m", "pytest", "-o", "chronik_nodes=1"], start_new_session=True)
    assert done.returncode == pytest.ExitCode.INTERRUPTED
    assert not Path(Path("closed").read_text()).exists()
