"""Fixtures shared by the process tests, and their order."""

import os
import pathlib
import random
import shutil
import time

import pytest

from cluster import Cluster

# SESHAT_TEST_SHARDS=16 gives the fixtures five nodes with so many shards (docs/testing.md).
SHARDS = int(os.environ.get("SESHAT_TEST_SHARDS", "1"))
SIZE = {"count": 5, "shards": SHARDS} if SHARDS > 1 else {}
HAS_FAILED = pytest.StashKey[bool]()
DATA_DIRECTORY = pytest.StashKey[pathlib.Path]()
FAILED_LOGS = pathlib.Path(__file__).resolve().parents[2] / "build/failed-tests"


def pytest_addoption(parser):
    parser.addoption("--order-seed", type=int, help="runs the tests in the random order of a seed")


def pytest_collection_modifyitems(config, items):
    seed = config.getoption("order_seed")
    if seed is not None:
        random.Random(seed).shuffle(items)


def fail_if_skipped_in_ci(report):
    """CTest sees only pytest's exit status, so it would report a skipped test as passed."""
    if report.skipped and os.environ.get("CI"):
        report.outcome = "failed"
        report.longrepr = f"CI allows no skipped test: {report.longrepr}"
        vars(report).pop("wasxfail", None)  # or pytest would not count the failure


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report():
    fail_if_skipped_in_ci((yield).get_result())


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    """Removes the data of a test that has passed, once its fixtures have stopped their nodes."""
    report = (yield).get_result()
    fail_if_skipped_in_ci(report)
    if report.failed:
        item.stash[HAS_FAILED] = True
    if report.when == "teardown" and HAS_FAILED not in item.stash and "tmp_path" in item.funcargs:
        shutil.rmtree(item.funcargs["tmp_path"], ignore_errors=True)


@pytest.fixture(scope="session", autouse=True)
def remember_data_directory(request, tmp_path_factory):
    request.session.stash[DATA_DIRECTORY] = tmp_path_factory.getbasetemp()


def keep_logs(directory):
    """pytest removes `directory` once three more runs have begun, and CTest begins one per file."""
    kept = FAILED_LOGS / f"{time.strftime('%Y%m%d-%H%M%S')}-{os.getpid()}"
    for log in directory.rglob("node-*.log"):
        copy = kept / log.relative_to(directory)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(log, copy)
    if kept.exists():
        print(f"\nThe nodes' logs are kept in {kept}")


@pytest.hookimpl(trylast=True)  # after the fixtures have stopped their nodes
def pytest_sessionfinish(session):
    """Each node sets hundreds of megabytes aside, and refuses writes on a disk that is nearly full."""
    if DATA_DIRECTORY not in session.stash:
        return
    if session.testsfailed:
        keep_logs(session.stash[DATA_DIRECTORY])
    else:
        shutil.rmtree(session.stash[DATA_DIRECTORY], ignore_errors=True)


@pytest.fixture(scope="module")
def hybrid_mode():
    """The nodes that a file starts answer CLUSTER, unless a flag says otherwise."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("SESHAT_REDIS_MODE", "hybrid")
        yield


@pytest.fixture
def cluster(tmp_path):
    """Three fresh nodes, ready."""
    with Cluster(tmp_path, **SIZE) as running:
        yield running


@pytest.fixture(scope="module")
def shared_cluster(tmp_path_factory):
    """Three nodes for all the tests of a file that only read, or use keys of their own."""
    with Cluster(tmp_path_factory.mktemp("cluster"), **SIZE) as running:
        yield running


@pytest.fixture(scope="module", name="one shard")
def one_shard(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("one-shard")) as running:
        yield running


@pytest.fixture(scope="module", name="four shards")
def four_shards(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("four-shards"), count=5, shards=4) as running:
        yield running
