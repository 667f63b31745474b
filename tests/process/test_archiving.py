"""What nodes upload to an archive: through outages, failovers, splits and merges."""

import json
import os
import re
import shutil

import pytest

from cluster import Cluster, seshat, slot_of, wait_until
from snapshots import log_bytes, take
from test_archive_restore import archiving, fails, now_ms, restore_keys
from test_backup import back_up, restore, succeeds
from wall_clock import WallClocks

MIB = 1 << 20
SHORT_LOGS = {"SESHAT_SNAPSHOTS_LOG_TAIL_BYTES": "0"}


class Store:
    """A folder behind a symbolic link. It is down while the link points to a file."""

    def __init__(self, directory):
        self.url, self.folder, self.file = (directory / name for name in ("url", "folder", "file"))
        self.folder.mkdir()
        self.file.touch()
        self.point_to(self.folder)

    def point_to(self, path):
        self.url.with_suffix(".new").symlink_to(path)
        self.url.with_suffix(".new").rename(self.url)

    def objects(self):
        return set(self.folder.glob("*/*/[0-9]*"))

    def listing(self):
        listed = succeeds(seshat("archive", "list", "--from", self.folder, "--json"))
        return json.loads(listed)["clusters"][0]

    def verify(self):
        succeeds(seshat("archive", "verify", "--from", self.folder))


@pytest.fixture
def store(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return Store(tmp_path)


@pytest.fixture(scope="module")
def target(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("target"), 1) as cluster:
        yield cluster.node(1)


def health(node):
    return wait_until(node.status, 10, "the status")["archive"]


def system_leader(cluster):
    return cluster.node(wait_until(lambda: cluster.node(1).group("system")["leader"], 10,
                                   "a leader of the system group"))


def caught_up(node):
    """A restorable moment that has all writes so far."""
    start = now_ms()
    wait_until(lambda: health(node)["newest_ms"] > start + 10, 30, "the archive catches up")
    return health(node)["newest_ms"]


def counter_at(store, moment, target):
    target.client().flushall()
    succeeds(restore_keys(store.folder, target, "--at", moment, "--match", "counter"))
    return int(target.client().get("counter"))


def write_and_compact(cluster, mebibytes):
    client = cluster.leader().client()
    for _ in range(4 * mebibytes):
        client.set("filler", os.urandom(MIB // 4))
    client.incr("counter")
    for node in cluster.nodes:
        node.client().get("counter")
        take(node)


def test_every_replica_holds_its_log_through_an_outage_and_a_restart(store, target, tmp_path):
    with Cluster(tmp_path, environment=archiving(store.url, **SHORT_LOGS)) as cluster:
        leader = system_leader(cluster)
        for node in cluster.nodes:
            caught_up(node)
        store.point_to(store.file)
        write_and_compact(cluster, 1)
        wait_until(lambda: str(store.url) in health(leader)["problem"], 10, "the problem")
        restarted = cluster.others(leader)[0]
        assert restarted.stop() == 0
        cluster.wait_ready([restarted.start()])
        write_and_compact(cluster, 1)
        wait_until(lambda: all(health(node)["held_log_bytes"] > 2 * MIB for node in cluster.nodes),
                   10, "held logs")

        store.point_to(store.folder)
        assert counter_at(store, caught_up(leader), target) == 2
        assert len(list(store.folder.glob("*/bases/*"))) == 1
        wait_until(lambda: not health(leader)["problem"], 10, "the problem ends")
        wait_until(lambda: all(take(node) and log_bytes(node) < MIB for node in cluster.nodes),
                   10, "the logs are released")


def test_beyond_the_budget_logs_are_compacted_and_the_gap_is_refused(store, target, tmp_path):
    settings = archiving(store.url, SESHAT_ARCHIVE_HELD_LOG_BYTES_MAX=str(MIB), **SHORT_LOGS)
    with Cluster(tmp_path, environment=settings) as cluster:
        node = cluster.node(1)
        caught_up(node)
        node.client().flushall()
        node.client().incr("counter")
        before = caught_up(node)
        store.point_to(store.file)
        node.client().incr("counter")
        wait_until(lambda: health(node)["problem"], 10, "the problem")
        during = now_ms()
        write_and_compact(cluster, 2)
        wait_until(lambda: all(log_bytes(each) < MIB for each in cluster.nodes), 10, "short logs")
        store.point_to(store.folder)
        after = caught_up(node)
        assert health(node)["gaps"] == 1
    assert [counter_at(store, moment, target) for moment in (before, after)] == [1, 3]
    fails(restore_keys(store.folder, target, "--at", during, "--match", "*"), "gap")
    fails(restore_keys(store.folder, target, "--at", "before-flush"), "may hide a later one")


def test_it_continues_without_a_new_base_after_each_node_and_all_have_died(store, target, tmp_path):
    with Cluster(tmp_path, environment=archiving(store.url)) as cluster:
        caught_up(cluster.node(1))
        moments = []
        for victims in [[node] for node in cluster.nodes] + [cluster.nodes]:
            cluster.leader().client().incr("counter")
            for node in victims:
                node.kill()
            moments += [caught_up(node) for node in cluster.nodes if node.is_running()][:1]
            cluster.wait_ready([node.start() for node in victims])
        moments.append(caught_up(cluster.node(1)))
    assert [counter_at(store, moment, target) for moment in moments] == [1, 2, 3, 4]
    assert len(list(store.folder.glob("*/bases/*"))) == 1


def wait_for_a_cut(node):
    def cuts():
        return sum(map(float, re.findall(r"^archive_cuts_total\S* (.*)", node.metrics(), re.M)))
    begun = cuts() + 1
    wait_until(lambda: cuts() > begun, 10, "a cut")


def test_a_leader_that_starts_during_an_outage_keeps_its_moments(store, target, tmp_path):
    with Cluster(tmp_path, 1, environment=archiving(store.url)) as cluster:
        node = cluster.node(1)
        count_and_archive(node)
        store.point_to(store.file)
        node.kill()
        cluster.wait_ready([node.start()])
        node.client().incr("counter")
        wait_for_a_cut(node)
        during = now_ms()
        wait_for_a_cut(node)
        node.client().incr("counter")
        store.point_to(store.folder)
        caught_up(node)
    assert counter_at(store, during, target) == 2


def test_a_split_and_then_a_merge_during_an_outage_leave_no_gap(store, target, tmp_path):
    settings = archiving(store.url, SESHAT_LIMITS_REQUEST_MS_MAX="1500")
    with Cluster(tmp_path, 1, environment=settings) as cluster:
        node = cluster.node(1)
        client = node.client()
        client.incr("counter")
        caught_up(node)
        slot = slot_of("counter")
        succeeds(node.ask("shard", "split", 1, "--slots", slot))
        assert len(list(store.folder.glob("*/bases/*"))) == 2
        client.incr("counter")
        split = caught_up(node)

        store.point_to(store.file)
        client.incr("counter")
        wait_until(lambda: health(node)["problem"], 10, "the problem")
        unmerged = now_ms()
        succeeds(node.ask("shard", "move", 2, "--slots", slot, "--to-shard", 1))
        client.incr("counter")
        wait_until(lambda: health(node)["age_ms"] > 6000, 10, "the time when the shard would end")
        store.point_to(store.folder)
        wait_until(lambda: len(node.shards()) == 1, 20, "the merged shard ends")
        merged = caught_up(node)
    assert [counter_at(store, moment, target) for moment in (split, merged)] == [2, 4]
    # The upload that failed may be of the split's cleanup, and precede the first cut with a 3.
    assert counter_at(store, unmerged, target) in (2, 3)
    assert store.listing()["gaps"] == []
    store.verify()


def test_retention_deletes_old_objects_but_not_the_base_of_an_idle_shard(store, target, tmp_path):
    settings = archiving(store.url, SESHAT_ARCHIVE_RETENTION_SECONDS="2s")
    with Cluster(tmp_path, 1, shards=2, environment=settings) as cluster:
        node = cluster.node(1)
        client = node.client()
        client.incr("counter")
        first = caught_up(node)
        old = store.objects()

        def is_pruned():
            client.incr("a")  # in the other shard
            return health(node)["oldest_ms"] > first + 2000 and not old & store.objects()
        wait_until(is_pruned, 30, "old objects are deleted")
    assert counter_at(store, store.listing()["oldest_ms"], target) == 1
    fails(restore_keys(store.folder, target, "--at", first, "--match", "*"), "outside the archive")
    store.verify()


def test_the_leader_does_not_apply_a_retention_that_only_it_has(store, tmp_path):
    with Cluster(tmp_path, environment=archiving(store.url)) as cluster:
        short = cluster.node(1)
        short.stop()
        short.environment["SESHAT_ARCHIVE_RETENTION_SECONDS"] = "1s"
        cluster.wait_ready([short.start()])
        client = short.client()
        client.incr("counter")
        first = caught_up(short)
        succeeds(short.ask("leader", "transfer", "--to", 1, "--group", "system"))
        led_ms = now_ms()

        def has_led_for_long():
            client.incr("counter")
            return health(short)["newest_ms"] > led_ms + 4000
        wait_until(has_led_for_long, 30, "four times its retention has passed")

    assert store.listing()["oldest_ms"] <= first


def test_an_idle_cluster_makes_no_requests_and_stays_current(store, target, tmp_path):
    with Cluster(tmp_path, shards=2, environment=archiving(store.url)) as cluster:
        cluster.node(1).client().incr("counter")

        def idle_moment():  # an election would write
            store.point_to(store.folder)
            caught_up(cluster.node(1))
            store.point_to(store.file)  # any request would show as a problem
            end = now_ms() + 2000
            wait_until(lambda: all(health(node)["newest_ms"] > end or health(node)["problem"]
                                   for node in cluster.nodes), 10, "the archive stays current")
            return not health(cluster.node(1))["problem"] and end
        idle = wait_until(idle_moment, 10, "ten intervals without a request")
    assert counter_at(store, idle, target) == 1


@pytest.mark.parametrize("folder, problem", [("own", "must share one archive"), ("", "is not set")])
def test_a_node_with_another_archive_is_named(store, tmp_path, folder, problem):
    with Cluster(tmp_path, environment=archiving(store.url)) as cluster:
        leader = system_leader(cluster)
        odd = cluster.others(leader)[0]
        odd.stop()
        odd.environment = archiving(tmp_path / folder) if folder else {}
        odd.start()
        wait_until(lambda: problem in (text := health(leader)["problem"])
                   and f"node {odd.id}" in text, 20, "the problem")
        assert not (tmp_path / "own").exists()
        wait_until(lambda: (status := leader.ask("status")).returncode == 1
                   and problem in status.stdout.partition("problems:")[2], 5, "a failed status")


def count_and_archive(node):
    node.client().incr("counter")
    return caught_up(node)


def test_a_folder_that_was_empty_for_a_while_keeps_its_history(store, target, tmp_path):
    with Cluster(tmp_path, 1, environment=archiving(store.url)) as cluster:
        node = cluster.node(1)
        moments = [count_and_archive(node) for _ in range(5)]
        (tmp_path / "unmounted").mkdir()
        store.point_to(tmp_path / "unmounted")
        count_and_archive(node)
        store.point_to(store.folder)
        moments += [count_and_archive(node) for _ in range(3)]
    assert [counter_at(store, moments[i], target) for i in (4, 5)] == [5, 7]


def test_it_continues_past_a_damaged_manifest_and_a_stray_file(store, target, tmp_path):
    with Cluster(tmp_path, 1, environment=archiving(store.url)) as cluster:
        moments = [count_and_archive(cluster.node(1)) for _ in range(2)]
        last = max(store.folder.glob("*/manifests/*"))
        last.write_bytes(b"")
        last.with_suffix(".bak").touch()
        last.with_name("Thumbs.db").touch()
        moments[1] = count_and_archive(cluster.node(1))
    assert [counter_at(store, moment, target) for moment in moments] == [1, 3]


def test_a_lost_object_is_reported_and_only_its_shard_gets_a_new_base(store, target, tmp_path):
    settings = archiving(store.url, SESHAT_ARCHIVE_INTERVAL_MS="100")
    with Cluster(tmp_path, 1, shards=2, environment=settings) as cluster:
        node = cluster.node(1)
        count_and_archive(node)
        bases = sorted(store.folder.glob("*/bases/*"))
        bases[-1].unlink()

        def is_reported():
            node.client().incr("a")  # an idle cluster checks only every five minutes
            return f"{bases[-1].name} was lost" in health(node)["problem"]
        wait_until(is_reported, 30, "the report")
        caught_up(node)
        repaired = count_and_archive(node)
        count_and_archive(node)  # without a later write, the last manifest may end before that
    assert counter_at(store, repaired, target) == 2
    assert len(list(store.folder.glob("*/bases/*"))) == len(bases)
    succeeds(seshat("archive", "verify", "--from", store.folder, "--since", repaired))


def test_times_are_right_again_once_the_clocks_are_set_back(store, target, tmp_path):
    ahead_ms = 8 * 3600 * 1000
    clocks = WallClocks(tmp_path)
    cluster = Cluster(tmp_path, environment=archiving(store.url))
    for node in cluster.nodes:
        node.environment.update(clocks.environment(node))
        clocks.shift(node, ahead_ms // 1000)
    with cluster:
        node.client().incr("counter")
        written = now_ms() + ahead_ms
        wait_until(lambda: health(node)["newest_ms"] > written + 10, 30, "an upload")
        for each in cluster.nodes:
            clocks.shift(each, 0)
        right = range(now_ms() + 10, written)
        wait_until(lambda: all(health(each)["newest_ms"] in right for each in cluster.nodes),
                   30, "the right time")
        moments = [count_and_archive(node) for _ in range(2)]
    listed = succeeds(seshat("archive", "list", "--from", store.folder))
    last_wrong = re.search(r"clock jump +(.* clock 0)  to", listed)[1]
    assert [counter_at(store, at, target) for at in (last_wrong, *moments)] == [1, 2, 3]
    fails(restore_keys(store.folder, target, "--at", written - ahead_ms), "later set back")
    assert store.listing()["newest_ms"] <= now_ms()
    store.verify()


@pytest.mark.parametrize("way", ["restored again", "rolled back"])
def test_a_second_run_under_one_cluster_id_is_refused(store, target, tmp_path, way):
    cluster = Cluster(tmp_path, 1)
    node = cluster.node(1)
    with cluster:
        backup = back_up(node, tmp_path / "backups")
    node.directory.rename(tmp_path / "disk")

    def go_back():
        shutil.rmtree(node.directory, ignore_errors=True)
        if way == "rolled back":
            shutil.copytree(tmp_path / "disk", node.directory)
        else:
            succeeds(restore(backup, node))

    go_back()
    node.environment = archiving(store.url)
    with cluster:
        first = [count_and_archive(node) for _ in range(2)][-1]
    go_back()
    node.environment = {}
    with cluster:  # its terms and its log overtake those in the archive
        for _ in range(20):
            node.client().incr("counter")
    node.environment = archiving(store.url)
    with cluster:
        wait_until(lambda: "another run" in health(node)["problem"], 10, "the refusal")
        assert counter_at(store, first, target) == counter_at(store, "latest", target) == 2
        next(store.folder.glob("[0-9a-f]*")).rename(tmp_path / "moved")
        caught_up(node)
        assert counter_at(store, "latest", target) == 20


def test_a_clean_stop_archives_the_last_writes(store, target, tmp_path):
    settings = archiving(store.url, SESHAT_ARCHIVE_INTERVAL_MS="60000")
    with Cluster(tmp_path, environment=settings) as cluster:
        node = cluster.node(1)
        wait_until(lambda: all(health(each)["newest_ms"] for each in cluster.nodes), 30, "a base")
        written = now_ms()
        client = node.client()
        client.incr("counter")
        wait_until(lambda: health(node)["newest_ms"] > written or health(node)["age_ms"] > 3000,
                   10, "the interval has begun")
        client.incr("counter")
    assert counter_at(store, "latest", target) == 2


def test_a_clean_stop_right_after_an_outage_archives_the_last_writes(store, target, tmp_path):
    settings = archiving(store.url, SESHAT_ARCHIVE_INTERVAL_MS="2000")
    with Cluster(tmp_path, 1, environment=settings) as cluster:
        node = cluster.node(1)
        node.client().incr("counter")
        caught_up(node)
        store.point_to(store.file)
        node.client().incr("counter")
        wait_until(lambda: health(node)["problem"], 10, "the problem")
        store.point_to(store.folder)
    assert counter_at(store, "latest", target) == 2
