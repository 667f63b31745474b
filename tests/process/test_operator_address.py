"""How operator commands find a node, and what they say about a wrong port."""

import os
import textwrap

import pytest
from cluster import BINARY, run, seshat
from tls_cluster import Certificates, TlsCluster


@pytest.mark.parametrize("has_tls", [False, True])
def test_the_redis_and_admin_ports_are_named(tmp_path, has_tls):
    keys = Certificates(tmp_path / "keys") if has_tls else None
    with TlsCluster(tmp_path, keys, count=1) as cluster:
        node = cluster.node(1)
        for flags in ([], keys.flags("app")) if keys else ([],):
            for command, port, kind in ((["status"], node.client_port, "a Redis"),
                                        (["shard", "list"], node.admin_port, "an HTTP")):
                result = seshat(*command, "--addr", f"{node.host}:{port}", *flags)

                assert result.returncode == 2
                assert f"{port} is {kind} port. --addr needs" in result.stderr


def run_isolated(directory, script):
    """Runs bash in namespaces of its own, with free default ports and `directory`/etc as /etc."""
    isolated = ["unshare", "--mount", "--net", "--pid", "--kill-child", "--mount-proc"]
    if run([*isolated, "true"]).returncode != 0:
        pytest.skip("needs the right to make namespaces")
    result = run([*isolated, "bash", "-euxc", """
        cd "$1"
        seshat=$2
        ip link set lo up
        cp /etc/ld.so.cache etc/
        mount --no-mtab --bind etc /etc
        """ + script, "bash", directory, os.path.abspath(BINARY)])
    assert result.returncode == 0, result.stderr[-3000:]


def test_a_name_in_the_hosts_file_needs_no_dns_server(tmp_path):
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/hosts").write_text("127.0.0.1 node-1.test\n")
    (tmp_path / "etc/nsswitch.conf").write_text("hosts: files dns\n")
    (tmp_path / "etc/resolv.conf").write_text("nameserver 127.0.0.1\n")
    (tmp_path / "silent_dns.py").write_text(textwrap.dedent("""
        import socket
        server = socket.socket(type=socket.SOCK_DGRAM)
        server.bind(("127.0.0.1", 53))
        open("listening", "w").close()
        while True:
            print(server.recv(512), flush=True)
        """))

    run_isolated(tmp_path, """
        /usr/bin/python3 silent_dns.py >queries &
        "$seshat" serve --data-dir data &>node.log &
        until [ -e listening ] && "$seshat" status; do [ $SECONDS -lt 100 ]; sleep 0.2; done
        "$seshat" status --addr node-1.test:7379
        [ ! -s queries ]
        """)


def test_the_installed_configuration_is_the_last_resort(tmp_path):
    (tmp_path / "etc/seshat").mkdir(parents=True)
    (tmp_path / "etc/seshat/secret").write_text("s" * 32)
    (tmp_path / "etc/seshat/seshat.toml").write_text("""
        node_id = 7
        client_addr = "127.0.0.7:6379"
        internal_addr = "127.0.0.7:7379"
        admin_addr = "127.0.0.7:9090"
        cluster_secret_file = "/etc/seshat/secret"
        """)

    run_isolated(tmp_path, """
        asks() { "$seshat" status --json | tr -d ' \n' | grep -q "\\"node_id\\":$1,"; }
        await() { until asks "$1"; do [ $SECONDS -lt 100 ]; sleep 0.2; done; }
        fails() { "$seshat" status "${@:2}" 2>&1 | grep "$1"; }

        "$seshat" serve --config /etc/seshat/seshat.toml --data-dir installed &>installed.log &
        await 7
        fails 'does not prove' --addr 127.0.0.7:7379
        SESHAT_CONFIG= fails 127.0.0.1:7379
        mv etc/seshat/secret .
        fails 'cannot read /etc/seshat/secret'
        mv secret etc/seshat/

        "$seshat" serve --data-dir other &>other.log &
        await 1
        echo broken >etc/seshat/seshat.toml
        asks 1
        """)
