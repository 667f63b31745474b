"""A command checks what it claims, deletes only what it has identified, and spares its source."""

import concurrent.futures
import os
import pathlib
import resource
import signal
import subprocess

import grpc
import pytest

from cluster import BINARY, Cluster, seshat

PROGRAM = os.path.abspath(BINARY)
URL = "s3://bucket/x"
ANY_PORTS = [f"--{port}-addr=127.0.0.1:0" for port in ("client", "internal", "admin")]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), count=1) as cluster:
        only = cluster.node(1)
        assert only.client().set("key", "value") and only.client().save()
        yield only


def execute(*arguments, **options):
    options.setdefault("stdout", subprocess.PIPE)
    return subprocess.run([PROGRAM, *arguments], stderr=subprocess.PIPE, text=True, timeout=60,
                          check=False, **options)


def contents(directory):
    return {path: path.is_file() and path.read_bytes() for path in directory.rglob("*")}


def put(path):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("precious")


@pytest.mark.parametrize("line", [
    "backup --to d --work-dir URL", "snapshot fetch --to URL",
    "export --to URL",
    "snapshot restore --from d --data-dir URL", "snapshot verify --data-dir URL",
    "inspect --data-dir URL", "recover --data-dir URL", "migrate --data-dir d --data-dir URL",
    "migrate --snapshot d --to URL", "cert create --client a --dir URL",
    "cluster --nodes 0 --data-dir URL", "config import r -o URL", "config check URL",
    "status --cluster-secret-file URL", "serve --dir URL"])
def test_a_url_is_not_a_path(node, tmp_path, line):
    result = execute(*line.replace("URL", URL).split(), cwd=tmp_path,
                     env={**os.environ, "SESHAT_INTERNAL_ADDR": node.internal_address})

    assert result.returncode == 2 and "not a URL" in result.stderr
    assert not contents(tmp_path)


@pytest.mark.parametrize("name", ["CONFIG", "DATA_DIR", "UNIX_SOCKET", "PASSWORD_FILE",
                                  "TLS_CA_CERT_FILE"])
def test_a_url_is_not_a_path_in_a_setting(name):
    result = execute("config", "check", env={**os.environ, f"SESHAT_{name}": URL})

    assert result.returncode == 2 and "not a URL" in result.stderr


@pytest.mark.parametrize("flag", ["backup --to", "cluster --archive", "serve --archive"])
@pytest.mark.parametrize("place", ["-", "file:///x", "s3:/bucket", "s3://id:hidden@bucket"])
def test_a_mistyped_store_is_not_a_path(tmp_path, flag, place):
    result = execute(*flag.split(), place, "--s3-endpoint", "http://127.0.0.1:1", cwd=tmp_path)

    output = result.stdout + result.stderr
    assert result.returncode == 2 and "s3://BUCKET/PREFIX" in output and "hidden" not in output
    assert not contents(tmp_path)


def test_a_local_name_may_have_a_colon(node, tmp_path):
    assert node.ask("backup", "--to", f"{tmp_path}/{URL}").returncode == 0


@pytest.mark.parametrize("line", ["--version", "serve --help", "node list", "status --json"])
def test_lost_output_is_a_failure(node, line):
    env = {**os.environ, "SESHAT_INTERNAL_ADDR": node.internal_address}
    with open("/dev/full", "w") as full:
        for options in ({"stdout": full}, {"preexec_fn": lambda: os.close(1)}):
            result = execute(*line.split(), env=env, **options)

            assert result.returncode == 1 and "standard output" in result.stderr


@pytest.mark.parametrize("name", ["notes", "data/notes"])
def test_a_backup_spares_other_files_in_its_temporary_directory(node, tmp_path, name):
    put(tmp_path / "backup.partial" / name)
    before = contents(tmp_path)

    assert "move it away" in node.ask("backup", "--to", tmp_path).stderr
    assert contents(tmp_path) == before


def test_a_backup_removes_what_a_killed_one_has_left(node, tmp_path):
    put(tmp_path / "backup.partial/LOCK")
    put(tmp_path / "backup.partial/data/rocksdb/CURRENT")

    assert node.ask("backup", "--to", tmp_path).returncode == 0
    assert not (tmp_path / "backup.partial").exists()


@pytest.mark.parametrize("name", ["incoming/mail/1", "rocksdb/CURRENT", "IDENTITY"])
def test_a_node_leaves_the_directory_of_another_program_alone(tmp_path, name):
    put(tmp_path / name)
    before = contents(tmp_path)

    result = execute("serve", "--data-dir", tmp_path, *ANY_PORTS)

    assert result.returncode != 0 and "IDENTITY" in result.stderr
    assert contents(tmp_path) == before


def test_no_command_writes_into_its_source(node, tmp_path):
    backup = pathlib.Path(node.ask("backup", "--to", tmp_path).stdout.split()[0])
    (tmp_path / "link").symlink_to(backup)
    before = contents(backup)
    restore = ["snapshot", "restore", "--from", backup, "--data-dir"]

    for result in (seshat(*restore, tmp_path / "link/d"),
                   seshat(*restore, backup),
                   seshat("migrate", "--snapshot", backup, "--to", backup / "new"),
                   node.ask("backup", "--to", node.directory / "incoming"),
                   node.ask("snapshot", "fetch", "--to", f"{node.directory}/snapshots/")):
        assert result.returncode == 2 and "a place outside it" in result.stderr
    assert contents(backup) == before


def test_a_fetch_resumes_only_a_snapshot_and_overwrites_none(node, tmp_path):
    put(tmp_path / "backup.partial/LOCK")

    assert node.ask("snapshot", "fetch", "--to", tmp_path).returncode == 0
    before = contents(tmp_path)
    again = node.ask("snapshot", "fetch", "--to", tmp_path)

    assert again.returncode == 1 and "already exists" in again.stderr
    assert contents(tmp_path) == before


def test_a_fetch_verifies_a_copy_that_it_has_resumed(node, tmp_path):
    copy = pathlib.Path(node.ask("snapshot", "fetch", "--to", tmp_path).stdout.strip())
    table = max(copy.glob("*.sst"))
    table.write_bytes(bytes(table.stat().st_size))
    max(copy.iterdir()).write_bytes(b"")
    copy.rename(f"{copy}.partial")

    result = node.ask("snapshot", "fetch", "--to", tmp_path)

    assert result.returncode == 1 and "the copy is damaged" in result.stderr
    assert not copy.exists()
    assert node.ask("snapshot", "fetch", "--to", tmp_path).returncode == 0


def test_verifying_no_snapshot_is_a_failure(tmp_path):
    (tmp_path / "rocksdb").mkdir()

    result = seshat("snapshot", "verify", "--data-dir", tmp_path)

    assert result.returncode == 1 and "no snapshot to verify" in result.stderr


def test_a_renewal_that_runs_out_of_space_keeps_the_old_pair(tmp_path):
    create = ["cert", "create", "--dir", tmp_path, "--client", "app"]
    assert execute(*create).returncode == 0
    before = contents(tmp_path)

    def leave_room_for_the_key():
        signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
        resource.setrlimit(resource.RLIMIT_FSIZE, (len(before[tmp_path / "app.key"]) + 20,) * 2)
    result = execute(*create, preexec_fn=leave_room_for_the_key)

    assert result.returncode == 1 and "app.crt" in result.stderr
    assert contents(tmp_path) == before


def start(command):
    return subprocess.Popen(["timeout", "60", *command], stderr=subprocess.PIPE, text=True)


def test_a_wait_for_a_new_node_ends_if_it_is_removed(node):
    with start(node.command_to_ask("node", "add", 2, "--wait")) as adding:
        assert "adds a copy" in adding.stderr.readline()
        assert "node 2" in adding.stderr.readline()

        assert node.ask("node", "remove", 2).returncode == 0

        assert "removed before it joined" in adding.stderr.read() and adding.wait() == 1


class ForgetfulNode(grpc.GenericRpcHandler):
    """Accepts every change, and reports no nodes and shards, as before it has replayed its log."""

    def service(self, _):
        return grpc.unary_unary_rpc_method_handler(lambda *_: b"")


@pytest.mark.parametrize("line, message", [
    ("shard split 1", "outcome unknown"), ("shard merge 2 1", "outcome unknown"),
    ("shard move 1 --slots 0-9 --to-shard 2", "outcome unknown"),
    ("node remove 2", "node 2 is not a member")])
def test_a_status_that_lacks_a_change_does_not_confirm_it(line, message):
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(1), [ForgetfulNode()])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    with start([BINARY, *line.split(), "--addr", f"127.0.0.1:{port}"]) as command:
        said = command.stderr.readline()
        command.terminate()
    server.stop(0).wait()

    assert message in said and command.returncode != 0


class GarbledNode(grpc.GenericRpcHandler):
    def service(self, _):
        return grpc.unary_unary_rpc_method_handler(lambda *_: b"\xff")


def test_a_response_that_does_not_parse_is_an_error():
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(1), [GarbledNode()])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    done = execute("status", "--addr", f"127.0.0.1:{port}")
    server.stop(0).wait()

    assert done.returncode > 0 and "not as a Seshat node" in done.stderr
