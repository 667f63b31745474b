"""The sources of `seshat import` as people have them, and the mistakes that they make."""

import bz2
import gzip
import lzma
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

import test_import
from cluster import PATIENCE, reserve_port, wait_until
from import_faults import Gate
from real_redis import REDIS_8, VALKEY_9, program
from redis_content import content, fill, run_all
from test_import import assert_same, command, run_import, saved, start_source

shared_node, target, source = test_import.shared_node, test_import.target, test_import.source


def run(arguments, status=0, **options):
    result = subprocess.run(arguments, stderr=subprocess.PIPE, timeout=60 * PATIENCE, check=False,
                            **{"stdout": subprocess.PIPE, **options})
    assert result.returncode == status, result.stderr
    return result


def with_aof(source):
    """The directory of an AOF with keys in its base and in its increment."""
    client = source.client()
    run_all(client, ["MSET a 1 b 2 c 3", "CONFIG SET appendfsync no appendonly yes"])
    wait_until(lambda: not client.info()["aof_rewrite_in_progress"], 10, "the base is written")
    client.set("d", 4)
    return source.directory / "appendonlydir"


@pytest.mark.parametrize("release", [REDIS_8, VALKEY_9])
def test_one_part_of_an_aof_names_its_directory(release, target, tmp_path):
    with start_source(release, tmp_path / "source") as source:
        directory = with_aof(source)
    base, increment = sorted(directory.glob("*.1.*"))
    (tmp_path / "link").symlink_to(increment)
    for file in [base, increment, tmp_path / "link"]:
        assert f"name its directory, {directory}" in run_import(file, target, status=2)
    (directory / "appendonly.aof.manifest").unlink()
    assert "not their manifest" in run_import(source.directory, target, status=2)
    assert content(target.client()) == {}
    assert "other parts are not copied" in run_import(base, target)


def test_a_data_directory_is_read_unless_it_is_ambiguous(source, target):
    assert "no RDB file and no AOF" in run_import(source.directory, target, status=2)
    directory = with_aof(source)
    run_import(source.directory, target)
    assert_same(source, target)
    target.client().flushall()
    shutil.copy(saved(source), source.directory / "temp-7.rdb")
    output = run_import(source.directory, target, status=2)
    assert "appendonlydir" in output and "dump.rdb" in output
    shutil.rmtree(directory)
    run_import(source.directory, target)
    assert_same(source, target)


def test_a_torn_aof_names_the_tool_that_fixes_it(source, target):
    directory = with_aof(source)
    with next(directory.glob("*.incr.aof")).open("ab") as file:
        file.write(b"*3\r\n$3\r\nSE")
    assert "redis-check-aof --fix" in run_import(directory, target, status=1)
    run([program(REDIS_8, "redis-check-aof"), "--fix", next(directory.glob("*.manifest"))],
        input=b"y\n")
    run_import(directory, target)
    assert_same(source, target)


def test_gzip_standard_input_and_pipes_are_read(source, target, tmp_path):
    fill(source.client(), large=100)
    plain = saved(source).read_bytes()
    file = tmp_path / "dump.rdb.gz"
    file.write_bytes(gzip.compress(plain[:3]) + gzip.compress(plain[3:]))
    piped = run([program(REDIS_8, "redis-cli"), "-p", str(source.port), "--rdb", "-"]).stdout
    with file.open("rb") as redirected:
        for origin, options in [(file, {}), ("-", {"input": piped}), ("-", {"stdin": redirected}),
                                ("/dev/stdin", {"input": file.read_bytes()})]:
            target.client().flushall()
            run(command(origin, target), **options)
            assert_same(source, target)
    run(command("-", target, "--verify"), input=file.read_bytes())


def test_damaged_or_foreign_input_writes_nothing(source, target, tmp_path):
    source.client().set("k", "v")
    plain = saved(source).read_bytes()
    packed = gzip.compress(plain)
    for data, error in [(packed[:-1], b"gzip data is truncated"), (b"", b"empty"),
                        (packed[:-8] + bytes(8), b"gzip data is damaged"),
                        (gzip.compress(b""), b"empty"), (plain[:-9], b"standard input: truncated"),
                        (plain + plain, b"follows the snapshot"),
                        (lzma.compress(plain), b"xz -dc"), (bz2.compress(plain), b"bzip2 -dc")]:
        assert error in run(command("-", target), status=1, input=data).stderr
    archive = shutil.make_archive(tmp_path / "data", "gztar", source.directory)
    assert "unpack it" in run_import(archive, target, status=1)
    assert "neither a file nor a pipe" in run_import("/dev/null", target, status=2)
    assert content(target.client()) == {}


def test_an_export_can_be_piped_but_a_backup_is_no_source(target, tmp_path):
    target.client().set("k", "v")
    export = target.command_to_ask("export", "--to", "-")
    exported = run(export)
    assert b"1 key" in exported.stderr
    target.client().flushall()
    run(command("-", target), input=exported.stdout)
    assert target.client().get("k") == b"v"
    with open("/dev/full", "wb") as full:
        assert b"incomplete" in run(export, 1, stdout=full).stderr
    run(target.command_to_ask("backup", "--to", tmp_path / "backups"))
    for path in [tmp_path / "backups", *(tmp_path / "backups").glob("backup-*")]:
        assert "seshat restore --from" in run_import(path, target, status=2)


def test_an_aof_that_gets_its_first_command_after_the_check_is_refused(target, tmp_path):
    target.client().set("mine", "v")
    with start_source(REDIS_8, tmp_path, "--appendonly", "yes", "--appendfsync", "no") as source, \
            Gate(target, rb"WATCH") as gate, ThreadPoolExecutor() as pool:
        output = pool.submit(run_import, tmp_path / "appendonlydir", gate.url, status=1)
        gate.wait()
        source.client().flushall()
        gate.open()
        assert "has grown" in output.result()
    assert target.client().keys() == [b"mine"]


def test_passwords_as_editors_save_them_and_as_people_mistype_them(source, target, tmp_path):
    source.client().config_set("requirepass", "hidden é")
    flags = ["--source-password-file", tmp_path / "password", "--scan"]
    for encoding in ["utf-8-sig", "utf-16"]:
        flags[1].write_bytes("hidden é\r\n".encode(encoding))
        run_import(source, target, *flags)
    flags[1].write_bytes("hidden é \n".encode())
    assert "white space" in run_import(source, target, *flags, status=1)
    for url, status, hint in [(source.url.replace("//", "//hidden@"), 1, "follows a colon"),
                              (source.url + "?password=hidden", 2, "remove the query")]:
        output = run_import(url, target, status=status)
        assert hint in output and "hidden" not in output


def test_a_valkey_cluster_whose_certificate_has_only_a_name(target, tmp_path):
    cert, key = tmp_path / "name.crt", tmp_path / "name.key"
    run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=localhost",
         "-addext", "subjectAltName=DNS:localhost", "-keyout", key, "-out", cert])
    port = reserve_port()
    with start_source(VALKEY_9, tmp_path, "--tls-port", port, "--tls-cert-file", cert,
                      "--tls-key-file", key, "--tls-ca-cert-file", cert,
                      "--tls-auth-clients", "no", "--cluster-enabled", "yes", "--cluster-port",
                      reserve_port(), "--cluster-announce-ip", "127.0.0.1") as source:
        client = source.client()
        run_all(client, ["CLUSTER ADDSLOTSRANGE 0 16383"])
        wait_until(lambda: b"state:ok" in run_all(client, ["CLUSTER INFO"])[0], 10, "it is up")
        client.set("k", "v")
        trust = ["--source-tls-ca-cert-file", cert]
        assert "use rediss://" in run_import(f"redis://localhost:{port}", target, status=1)
        assert "mismatch" in run_import(f"rediss://127.0.0.1:{port}", target, *trust, status=1)
        run_import(f"valkeys://localhost:{port}", target, *trust)
        run_import(f"valkey://127.0.0.1:{source.port}", target, "--verify")
    assert target.client().get("k") == b"v"
