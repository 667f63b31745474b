"""The console in Chromium. With SESHAT_PICTURES=DIR, the tests save screenshots there."""

import json
import os
import pathlib
from urllib.parse import parse_qs, urlsplit

import pytest

from cluster import Cluster, wait_until
from console_client import add_user

pytest.importorskip("selenium", reason="needs python3-selenium")
from browser import Browser, is_installed  # noqa: E402

MARKUP = "<img/src=x/onerror=alert(1)></td><script>alert(2)</script>"
# The number of pixels of each plot that have the color of its first series.
COUNT_PLOTTED = """
    const color = getComputedStyle(document.body).getPropertyValue("--blue");
    const rgb = [1, 3, 5].map(at => parseInt(color.substr(at, 2), 16));
    return [...document.querySelectorAll("canvas")].map(canvas => {
        const {data} = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
        return data.filter((alpha, at) => at % 4 == 3 && alpha > 100 &&
            rgb.every((part, i) => Math.abs(data[at - 3 + i] - part) < 8)).length;
    });"""


@pytest.fixture(scope="module")
def chromium():
    if not is_installed():
        pytest.skip("needs chromium and chromium-driver")
    with Browser() as running:
        yield running


@pytest.fixture
def page(chromium):
    """Fails a test whose page logs an error, or requests anything from a second origin."""
    chromium.emulate()
    chromium.take_requests()
    yield chromium
    origin = chromium.run("return location.origin")
    chromium.driver.get("about:blank")
    requests, errors = chromium.take_requests(), chromium.take_errors()
    assert [url for url in requests if not url.startswith((f"{origin}/", "about:"))] == []
    assert f"{origin}/status" in requests
    assert {name for url in requests for name in parse_qs(urlsplit(url).query)} <= \
        {"db", "type", "pattern", "key", "path", "cursor", "start"}
    assert [error for error in errors if "willReadFrequently" not in error] == []


@pytest.fixture
def node(tmp_path):
    with Cluster(tmp_path, count=1) as cluster:
        yield cluster.node(1)


def save(page, name):
    if directory := os.environ.get("SESHAT_PICTURES"):
        page.save_picture(pathlib.Path(directory) / f"{name}.png")


def assert_fits_a_phone(page, name):
    page.emulate(width=375, scheme="dark")
    wait_until(lambda: page.run("return document.documentElement.scrollWidth") == 375, 5,
               "no horizontal overflow")
    save(page, name)
    page.emulate()


def test_the_console_follows_a_cluster_whose_nodes_die(page, tmp_path):
    with Cluster(tmp_path, count=3, shards=4) as cluster:
        first, second, third = cluster.nodes
        page.open(first)
        page.wait_for("#verdict", "All 3 nodes are up, and all 4 shards are available.")
        wait_until(lambda: all(
            str(shard["shard_id"]) in page.texts(f"[data-node='{shard['leader']}'] .leader")
            for shard in first.shards()), 10, "each leader on its node")
        link = page.find("[data-node='2'] a").get_attribute("href")
        assert link == f"http://{second.admin_address}/"

        third.kill()
        page.wait_for("#verdict", "Node 3 is unreachable, but all 4 shards are available.")
        assert "Unreachable" in page.text("[data-node='3']")
        wait_until(lambda: len(page.texts(".node:not(.down) .leader")) == 4, 10, "new leaders")
        page.wait_for("#resources tr:nth-child(3)", "Missing")
        page.wait_for("#resources tr:nth-child(2)", second.status()["version"])
        page.wait_for("#slowlog", "Missing: node 3 (no")
        save(page, "one-down")

        second.kill()
        page.wait_for("#verdict", "Nodes 2 and 3 are unreachable, and 4 of 4 shards have no quorum")
        save(page, "no-quorum")

        first.kill()
        page.wait_for("#outage", "Node 1 is not answering. This page shows its last report")
        assert "Stale" in page.text("#freshness") and len(page.texts(".node")) == 3
        assert page.texts("#outage a") == ["Node 2", "Node 3"]
        assert_fits_a_phone(page, "stale-phone")

        for node in cluster.nodes:
            node.start()
        page.wait_for("#verdict", "All 3 nodes are up")
        assert page.text("#outage") == "" and "Updated" in page.text("#freshness")


def test_plots_have_history_and_follow_the_color_scheme(page, node, tmp_path):
    client = node.client()

    def has_history():
        client.set("key", "value")
        client.get("key")
        series = json.loads(node.admin("/console/activity")[1])["series"]
        return len([each for each in series.get("read_p99_ms", []) if each]) >= 2
    wait_until(has_history, 10, "two samples with reads")
    assert node.ask("backup", "--to", tmp_path / "backup").returncode == 0

    page.open(node)

    colors = set()
    for scheme in ["light", "dark"]:
        page.emulate(scheme=scheme)
        wait_until(lambda: min(page.run(COUNT_PLOTTED)) > 5, 5, f"a {scheme} line in each plot")
        colors.add(page.find("body").value_of_css_property("background-color"))
    assert len(colors) == 2
    assert "Sent: 1 of 1 shard, 1 key" in page.text("#operations")
    assert "100%" in page.text("#operations")
    assert "GET" in page.text("#clients").upper()


def test_a_password_that_cannot_be_checked_is_no_login(page, tmp_path):
    with Cluster(tmp_path, environment={"SESHAT_LIMITS_LEADER_WAIT_MS_MAX": "300"}) as three:
        node = three.node(1)
        node.client().execute_command("ACL", "SETUSER", "default", ">admin")
        for other in three.others(node):
            other.kill()
        wait_until(lambda: not node.is_ready(), 10, "the loss of the quorum")
        page.open(node)

        page.log_in("default", "wrong")

        page.wait_for("#login-error", "CLUSTERDOWN")
        assert not page.find("#session").is_displayed()


def test_the_lists_need_a_login_with_the_right(page, node):
    call = node.client().execute_command
    call("ACL", "SETUSER", "team:ops", "on", ">pässword", "+slowlog|get")
    call("ACL", "SETUSER", "default", ">admin")
    call("AUTH", "admin")
    call("CONFIG", "SET", "slowlog-log-slower-than", 0)
    call("GET", "private-key")
    page.open(node)
    page.wait_for("#slowlog", "Log in as an ACL user")

    page.log_in("team:ops", "wrong")
    page.wait_for("#login-error", "WRONGPASS")
    assert "private-key" not in page.text("body")

    page.log_in("team:ops", "pässword")
    page.wait_for("#slowlog", "GET private-key")
    page.wait_for("#clients", "NOPERM")
    assert page.run("return [localStorage.length, sessionStorage.length, document.cookie]") == \
        [0, 0, ""]
    save(page, "missing-right")

    page.find("#logout").click()
    assert "private-key" not in page.text("body")

    page.log_in("team:ops", "pässword")
    page.wait_for("#slowlog", "GET private-key")
    call("ACL", "DELUSER", "team:ops")
    page.wait_for("#login-error", "WRONGPASS")
    assert "private-key" not in page.text("body")


def test_under_another_name_a_node_without_a_password_shows_no_lists(page, node):
    page.open(node, host="seshat.test")
    page.wait_for("#clients", "Log in as an ACL user")

    page.log_in("default", "anything")

    page.wait_for("#login-error", "DENIED")
    assert page.texts(".lists table") == []


def test_users_text_stays_text(page, node):
    call = node.client().execute_command
    call("ACL", "SETUSER", MARKUP, "on", "nopass", "+@all", "~*")
    call("AUTH", MARKUP, "any")
    call("CLIENT", "SETNAME", MARKUP + "n" * 300)
    call("CONFIG", "SET", "slowlog-log-slower-than", 0)
    call("MGET", MARKUP, b"\xff\x00\n", "two words", "\u202eé", "", "k" * 1000)

    page.open(node)

    page.wait_for("#slowlog", f'MGET {MARKUP} \\xff\\x00\\n "two words" \\u202eé "" "kkk')
    page.wait_for("#clients", MARKUP + "nnn")
    assert page.text("#clients").count(MARKUP) == 2
    assert page.texts("main img, main script") == []
    save(page, "users-text")
    assert_fits_a_phone(page, "users-text-phone")


def test_the_console_shows_the_age_of_the_archive(page, tmp_path):
    with Cluster(tmp_path, count=1, extra=["--archive", tmp_path / "archive"],
                 environment={"SESHAT_ARCHIVE_INTERVAL_MS": "200"}) as cluster:
        page.open(cluster.node(1))
        page.wait_for("#totals", " s ago")
        assert_fits_a_phone(page, "archive-phone")


def test_the_key_browser_shows_each_type_as_text(page, node):
    client = node.client()
    client.set("string", MARKUP.encode() + b"\xff\x00", ex=7000)
    client.hset("hash", mapping={MARKUP: "v" * 3072})
    client.rpush("list", MARKUP, *range(1, 150))
    client.sadd("set", MARKUP)
    client.zadd("zset", {MARKUP: 1.5})
    client.xadd("stream", {"field": MARKUP}, id="7-1")
    client.execute_command("JSON.SET", "json", "$", json.dumps({"a": MARKUP, "b": [41, 42]}))
    node.client(db=3).set(b"\xff&+ #" + MARKUP.encode(), "in database 3")
    page.open(node)
    page.go_to("keys")

    for key, text in [("string", r"\xff\x00"), ("hash", "and 2 KiB more"), ("set", "Member"),
                      ("zset", "1.5"), ("stream", "7-1"), ("json", '"b": ['), ("list", "99")]:
        page.open_key(key)
        page.wait_for("#value", text)
        assert MARKUP in page.text("#value") and page.texts("main img, main script") == []
        assert (" min" if key == "string" else "none") in page.text("#key-facts")
        save(page, f"key-{key}")

    page.find("#value + .pager .next").click()
    page.wait_for("#value", "149")
    assert not page.find("#value + .pager .next").is_enabled()
    page.find("#value + .pager .previous").click()
    page.wait_for("#value", MARKUP)

    page.open_key("json")
    page.wait_for("#value", "41")
    page.find("#path").send_keys("$.b[1]\n")
    page.wait_for("#value", "[\n  42\n]")

    node.client().set("\u00a0\u200b\U000e0001\r\n\t\\n".encode() + b"\xa0", "found as shown")
    page.open_key(r"\u00a0\u200b\U000e0001\r\n\t\\n\xa0")
    page.wait_for("#value", "found as shown")

    page.search(r"\xff&+ #*", db=3)
    page.wait_for("#matches", r"\xff&+ #" + MARKUP)
    page.find("#matches a").click()
    page.wait_for("#value", "in database 3")
    assert_fits_a_phone(page, "keys-phone")


def test_each_page_shows_only_what_the_user_may_see(page, node):
    client = node.client()
    client.mset({"app:1": "mine", "private:1": "classified"})
    reader = add_user(node, "reader", "+@read ~app:*")
    client.execute_command("ACL", "SETUSER", "default", ">admin")
    client.execute_command("AUTH", "admin")

    def is_busy(key):
        pipeline = client.pipeline(transaction=False)
        for _ in range(200):
            pipeline.get("app:1").get("private:1")
        pipeline.execute()
        return key in page.text("#busiest")

    page.open(node)
    page.log_in("default", "admin")
    page.go_to("timeline")
    page.wait_for("#events", "reader")
    assert_fits_a_phone(page, "timeline-phone")
    page.go_to("top")
    page.wait_for("#largest", "A scan reads")
    page.find("#start-scan").click()
    page.wait_for("#largest", "is complete: 2 keys")
    wait_until(lambda: is_busy("private:1"), 15, "the busy key")
    assert_fits_a_phone(page, "top-phone")
    page.find("#largest [data-key='private:1']").click()
    page.wait_for("#value", "classified")

    page.find("#logout").click()
    left = page.driver.page_source
    assert [word for word in ["private", "classified", "reader"] if word in left] == []

    page.log_in(*reader)
    page.wait_for("#matches", "app:1")
    page.find("#matches a").click()
    page.wait_for("#value", "mine")
    page.go_to("top")
    wait_until(lambda: is_busy("app:1"), 15, "the user's busy key")
    page.wait_for("#largest", "NOPERM")
    assert "CLIENT LIST" in page.text("#busiest") and not page.find("#start-scan").is_enabled()
    save(page, "top-restricted")
    page.go_to("timeline")
    page.wait_for("#audit-access", "NOPERM")
    page.wait_for("#events", "became leader")
    assert "reader" not in page.text("#events") and "private" not in page.driver.page_source
    save(page, "timeline-restricted")


def large_status(status):
    """Nine nodes in three zones with 200 shards, of which three are moving."""
    member, shard, group = status["nodes"][0], status["shards"][0], status["groups"][1]
    status["fault_tolerance"] = {"summary": "The cluster survives the loss of any one zone."}
    status["nodes"] = [{**member, "node_id": i + 1, "is_self": i == 0, "zone": f"<{'abc'[i % 3]}>"}
                       for i in range(9)]
    status["shards"] = []
    for i in range(200):
        replicas = sorted([1 + 3 * (i % 3), 2 + 3 * (i // 3 % 3), 3 + 3 * (i // 9 % 3)])
        status["shards"].append({
            **shard, "shard_id": i + 1, "slots": f"{80 * i}-{80 * i + 79}", "slot_count": 80,
            "replicas": replicas, "wanted": replicas, "leader": replicas[i * 7 // 5 % 3],
            "keys": 40_000, "bytes": 300 << 20, "commands_per_second": 900})
    status["shards"][0].update(moving_to=2, moving_slots="0-38,79", keys_moved=5000)
    status["shards"][1].update(wanted=[1, 2, 3], wanted_reason="replicas")
    status["shards"][2].update(wanted=[2, 3, 4])
    status["groups"].append({**group, "group_id": 2, "fetching_snapshot": 9, "keys_fetched": 30_000,
                             "fetching_keys": 40_000, "bytes_fetched": 225 << 20})
    return status


def test_a_large_cluster_with_zones_and_moves_is_readable(page, node):
    page.open(node)
    page.run("""
        const [status, realFetch] = [arguments[0], fetch];
        window.fetch = async (path, options) =>
            path == "status" ? Response.json(status) : realFetch(path, options);""",
             large_status(node.status()))

    page.wait_for("#verdict", "All 9 nodes are up, and all 200 shards are available.")
    assert "any one zone" in page.text("#health")
    assert page.texts("#map h3") == ["Zone <a>", "Zone <b>", "Zone <c>"]
    assert (len(page.texts("#map .leader")), page.texts("#map .arriving")) == (200, ["2", "3"])
    assert page.find("#map").size["height"] < 800
    slots, fetched, elsewhere = page.texts("#operations li")
    assert "40 slots from shard 1 to shard 2" in slots and "25%" in slots
    assert "Replica of shard 2 from node 4 to node 1" in fetched and "75%" in fetched
    assert "console of node 4" in elsewhere and "%" not in elsewhere

    page.find("[data-shard='17']").click()
    page.wait_for("#shard-detail", "Shard 17: 80 slots")
    assert page.texts(".selected") == ["17"] * 3
    save(page, "large")
    page.find("summary").click()
    assert len(page.texts("#shards tbody tr")) == 200
    assert_fits_a_phone(page, "large-phone")
