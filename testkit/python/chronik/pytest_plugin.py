"""The fixtures for pytest 7 or later. pytest loads them by itself when the wheel is installed."""

import inspect
import warnings
from collections.abc import Callable, Generator, Iterator
from pathlib import Path
from typing import Any

import pytest

from . import ChronikError, Cluster, _cluster
from ._cluster import files_of

_SHARED = pytest.StashKey[Cluster]()
_ARGUMENTS = tuple(inspect.signature(Cluster).parameters)
_NODES_HELP = "the number of Chronik's nodes"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("chronik_nodes", _NODES_HELP, default="3")
    parser.addini("chronik_apply", "a file with topics, schemas and sample records for Chronik")
    parser.addini("chronik_settings", "settings of Chronik's nodes, one KEY=VALUE on each line", type="linelist")
    parser.addini("chronik_secure", "whether Chronik uses TLS, authentication and ACLs", type="bool", default=False)


def pytest_load_initial_conftests(early_config: pytest.Config, parser: pytest.Parser) -> None:
    """Lets chronik_nodes be a string or a number. In TOML, pytest 9 accepts only the type that an option declares."""
    try:
        early_config.getini("chronik_nodes")
    except (TypeError, pytest.UsageError):
        parser.addini("chronik_nodes", _NODES_HELP, type="int")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", "chronik(nodes, apply, settings, secure): the fixture chronik is a new cluster for this test"
    )
    config.add_cleanup(_collect_warnings(config, ""))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    """Adds the end of the logs to the report of a failed test, because they are removed with the cluster."""
    report = (yield).get_result()
    if report.failed and report.when == "call":
        for cluster in {value for value in getattr(item, "funcargs", {}).values() if isinstance(value, Cluster)}:
            report.sections.append(("Captured log of Chronik", cluster.logs()))


def _options(config: pytest.Config) -> dict[str, Any]:
    """Returns the arguments for Cluster that the configuration of pytest has."""
    settings = {}
    for line in config.getini("chronik_settings"):
        key, equals, value = line.partition("=")
        if not equals:
            pytest.fail(f"chronik_settings has the line {line!r}: want KEY=VALUE", pytrace=False)
        settings[key.strip()] = value.strip()
    return {
        "nodes": _nodes(config),
        "apply": config.getini("chronik_apply") or None,
        "settings": settings,
        "secure": config.getini("chronik_secure"),
    }


def _nodes(config: pytest.Config) -> int:
    text = str(config.getini("chronik_nodes"))
    if not text.isdecimal():
        pytest.fail(f"chronik_nodes is {text!r}: want a number", pytrace=False)
    return int(text)


def _start(config: pytest.Config, **changes: Any) -> Cluster:
    options = _options(config) | changes
    base: Path = config.inipath.parent if config.inipath else config.rootpath
    options["apply"] = [base / file for file in files_of(options["apply"])]
    try:
        return Cluster(**options)
    except ChronikError as error:
        # Chronik's message names the cause. A traceback of this package would hide it.
        raise pytest.fail.Exception(str(error), pytrace=False) from None


def _collect_warnings(config: pytest.Config, nodeid: str) -> Callable[[], None]:
    """Adds the warnings of all clusters to the summary, until the result is called. Even "-W error" fails no test."""

    def record(line: str) -> None:
        message = warnings.WarningMessage(UserWarning(line), UserWarning, "chronik dev", 0)
        config.hook.pytest_warning_recorded.call_historic(
            kwargs={"warning_message": message, "when": "runtest", "nodeid": nodeid, "location": None}
        )

    patch = pytest.MonkeyPatch()
    patch.setattr(_cluster, "show_warning", record)
    return patch.undo


@pytest.fixture(scope="session")
def chronik_session(pytestconfig: pytest.Config) -> Iterator[Cluster]:
    """The cluster that all tests share, for fixtures with a wider scope. Each worker of pytest-xdist has its own."""
    cluster = pytestconfig.stash[_SHARED] = _start(pytestconfig)
    yield cluster
    del pytestconfig.stash[_SHARED]
    cluster.stop()


@pytest.fixture
def chronik(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """The shared cluster, or a new one for a test with the mark "chronik". The environment has its addresses."""
    mark = request.node.get_closest_marker("chronik")
    if mark is None:
        cluster: Cluster = request.getfixturevalue("chronik_session")
    elif mark.args:
        pytest.fail("the mark chronik takes only named arguments, such as nodes=1", pytrace=False)
    elif unknown := sorted(mark.kwargs.keys() - set(_ARGUMENTS)):
        pytest.fail(f"the mark chronik has no argument {unknown[0]}: want {', '.join(_ARGUMENTS)}", pytrace=False)
    else:
        cluster = _start(request.config, **mark.kwargs)
        request.addfinalizer(cluster.stop)
    with pytest.MonkeyPatch.context() as patch:
        for name, value in cluster.env.items():
            patch.setenv(name, value)
        yield cluster


@pytest.fixture(autouse=True)
def _chronik_undo_faults(request: pytest.FixtureRequest) -> Iterator[None]:
    """Undoes the faults of the shared cluster after each test, whichever fixture the test has got it from."""
    request.addfinalizer(_collect_warnings(request.config, request.node.nodeid))
    yield
    if _SHARED not in request.config.stash:
        return
    try:
        request.config.stash[_SHARED].reset()
    except ChronikError:
        request.session.shouldfail = f"{request.node.nodeid} has broken the shared cluster: give it the mark chronik"
        raise
