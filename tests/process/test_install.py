"""`cmake --install` of the build that contains the binary under test."""

import os
import pathlib
import re
import subprocess

import pytest

from cluster import BINARY, Node, free_ports, run, wait_until
from tls_cluster import Certificates, TlsCluster


@pytest.fixture(scope="module")
def prefix(tmp_path_factory):
    directory = tmp_path_factory.mktemp("prefix")
    build = pathlib.Path(BINARY).resolve().parents[1]
    result = run(["cmake", "--install", build, "--prefix", directory])
    assert result.returncode == 0, result.stdout + result.stderr
    return directory


@pytest.fixture(scope="module")
def flags():
    """The long flags of each command, by its words."""
    found, pending = {}, [()]
    while pending:
        words = pending.pop()
        options, _, subcommands = run([BINARY, *words, "--help"]).stdout.partition("Subcommands:")
        found[words] = set(re.findall(r"^  (?:\S+,)?(--[\w-]+)", options, re.MULTILINE))
        pending += [(*words, name) for name in re.findall(r"^  (\w+)", subcommands, re.MULTILINE)]
    assert "--wait" in found["node", "add"]
    return found


def complete(prefix, *words):
    """What Bash offers for the last word."""
    script = """source "$0"; COMP_WORDS=(seshat "$@"); COMP_CWORD=$#
        compopt() { echo FILES; }
        _seshat seshat "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"; echo "${COMPREPLY[@]}" """
    completion = prefix / "share/bash-completion/completions/seshat"
    result = run(["bash", "-c", script, completion, *words])
    assert result.stderr == ""
    return set(result.stdout.split())


def test_the_unit_names_the_installed_program(prefix):
    unit = (prefix / "lib/systemd/system/seshat.service").read_text()

    assert f"\nExecStart={prefix}/bin/seshat serve\n" in unit
    assert "\nEnvironment=SESHAT_CONFIG=" in unit and " ${SESHAT_CONFIG}\n" in unit
    assert run([prefix / "bin/seshat", "--version"]).stdout == run([BINARY, "--version"]).stdout
    for name in ["docs/install.md", "LICENSE", "examples/alerts.yml", "examples/dashboard.json"]:
        assert (prefix / "share/doc/seshat" / name).is_file()


def test_the_proto_files_that_the_manual_links_to_compile(prefix, tmp_path):
    doc = prefix / "share/doc/seshat"
    linked = re.findall(r"\(\.\./(proto/.*?\.proto)\)", (doc / "docs/api.md").read_text())

    result = run(["protoc", f"-I{doc}/proto", f"--python_out={tmp_path}",
                  *{doc / name for name in linked}])

    assert len(linked) >= 3 and result.returncode == 0, result.stderr


def test_the_browser_certificate_of_the_manual_opens_the_consoles_lists(tmp_path):
    manual = (pathlib.Path(__file__).parents[2] / "docs/install.md").read_text()
    export = re.search(r"`(openssl pkcs12 .*?)`", manual)[1]
    keys = Certificates(tmp_path / "keys")
    subprocess.run(["bash", "-ec", f"""{export} -passout pass:p
        openssl pkcs12 -in app.p12 -passin pass:p -nodes -out imported.pem"""],
                   cwd=keys.directory, check=True)

    with TlsCluster(tmp_path, keys, count=1) as cluster:
        codes = [cluster.node(1).admin("/console/slowlog", pair, headers={"X-Seshat": "1"})[0]
                 for pair in (None, [keys.directory / "imported.pem"])]

    assert codes == [403, 200]


def test_bash_completes_every_command_and_flag(prefix, flags):
    for words, expected in flags.items():
        assert complete(prefix, *words, "--") >= expected
        assert not words or words[-1] in complete(prefix, *words[:-1], "")
    assert complete(prefix, "node", "re") == {"remove", "replace"}
    assert complete(prefix, "serve", "--protected-mode", "") == {"yes", "no"}
    assert complete(prefix, "serve", "--config", "") == {"FILES"}
    assert complete(prefix, "cluster", "--data-dir", "") == {"FILES"}
    assert complete(prefix, "serve", "--node-id", "") == set()


def test_the_man_page_and_zsh_know_every_command_and_flag(prefix, flags):
    man = (prefix / "share/man/man1/seshat.1").read_text().replace("\\&", "").replace("\\-", "-")
    zsh = (prefix / "share/zsh/site-functions/_seshat").read_text()
    for words, expected in flags.items():
        section = man.split(f".SS seshat {' '.join(words)} [")[1].split("\n.S")[0] if words else man
        function = zsh.split(f"\n{'_'.join(['_seshat', *words])}() {{")[1].split("\n}")[0]
        assert set(re.findall(r"--[\w-]+", section)) >= expected - {"--help"}
        assert set(re.findall(r"--[\w-]+", function)) >= expected
    assert "\\fB--advertise-internal-addr\\fR \\fIH:P\\fR\nthe internal address" in man


def test_the_example_configuration_starts_a_node(prefix, tmp_path):
    example = prefix / "share/doc/seshat/examples/seshat.toml"
    node = Node(1, tmp_path / "node", free_ports(3), None, ["--config", example]).start()
    try:
        wait_until(lambda: node.is_ready() or not node.is_running(), 30, "ready")
        assert node.is_running(), node.log_tail()
    finally:
        node.stop()


def test_the_commented_settings_exist_and_have_valid_values(prefix, tmp_path):
    text = (prefix / "share/doc/seshat/examples/seshat.toml").read_text()
    text = re.sub(r"^#(?=\S)", "", text, flags=re.MULTILINE).replace("/etc/seshat", str(tmp_path))
    (tmp_path / "all.toml").write_text(text)

    result = subprocess.run([os.path.abspath(BINARY), "serve", "--config", "all.toml"],
                            cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False)

    # The files that the settings name are read after all values have been accepted.
    assert result.returncode == 2
    assert str(tmp_path) in result.stderr and "all.toml" not in result.stderr
