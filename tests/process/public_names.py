"""Collects the public names of a version of Seshat, one "kind name" a line.

Settings and RPCs are read from the tables that the binary is compiled from. Everything else is
asked of the binary and of a running cluster.
"""

import json
import re
import tarfile
import urllib.error
import urllib.request

from cluster import PATIENCE, run, wait_until
from releases import RELEASES, raw_client

SETTINGS_TABLE = "src/config/config_fields.inc"
RPC_FILES = [f"proto/seshat/v1/{name}.proto" for name in
             ("cluster", "key_value", "snapshots", "inquiry", "console", "top")]
CONSOLE_ROUTES = ["activity", "login", "nodes", "events", "slowlog", "clients", "cluster-slowlog",
                  "audit", "top", "bigkeys", "keys?pattern=*", "key?key=key"]


def names_of_command_line(binary, words=()):
    text = run([binary, *words, "--help"]).stdout
    command = " ".join(["seshat", *words])
    usage, _, subcommands = text.partition("\nSubcommands:\n")
    yield f"cli {command}"
    for flag in re.findall(r"^  (?:-\w,)?(--[\w-]+)", usage, re.MULTILINE):
        yield f"flag {command} {flag}"
    for name in re.findall(r"^  (\w+)", subcommands, re.MULTILINE):
        yield from names_of_command_line(binary, (*words, name))


def names_of_sources(read):
    """`read` returns the text of a source file, or nothing if the version lacks the file."""
    for key, variable in re.findall(r'^\{\{"([\w.]+)",\s+"(\w*)"', read(SETTINGS_TABLE),
                                    re.MULTILINE):
        yield f"setting {key}"
        if variable:
            yield f"variable {variable}"
    for path in RPC_FILES:
        text = re.sub(r"//.*", "", read(path))
        for kind, name, body in re.findall(r"^(service|message) (\w+) \{(.*?)^\}",
                                           text.replace("{}", "{\n}"), re.MULTILINE | re.DOTALL):
            if kind == "service":
                yield from (f"rpc {name}/{method}" for method in re.findall(r"rpc (\w+)", body))
            for field, number in re.findall(r"(\w+) = (\d+);", body):
                yield f"rpc-field {name}.{field}={number}"


def json_paths(value, path=""):
    if isinstance(value, list):
        for each in value:
            yield from json_paths(each, path)
    elif isinstance(value, dict):
        for key, each in value.items():
            yield f"{path}.{key}"
            yield from json_paths(each, f"{path}.{key}")


def names_of_json(source, text):
    return {f"json {source} {path}" for path in json_paths(json.loads(text))}


def outer_names_of_json(source, text):
    """For reports whose lists may be empty, depending on timing."""
    return {f"json {source} .{key}" for key in json.loads(text)}


def request(node, method, path, headers=None):
    """(status, body) of a request to the admin address."""
    call = urllib.request.Request(f"http://{node.admin_address}{path}", method=method,
                                  headers={"X-Seshat": "1"} if headers is None else headers)
    try:
        with urllib.request.urlopen(call, timeout=30 * PATIENCE) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def names_of_routes(node):
    """Each POST is refused, or changes nothing that matters."""
    for method, path in [("GET", "/live"), ("GET", "/ready"), ("GET", "/health"),
                         ("GET", "/metrics"), ("GET", "/status"), ("POST", "/snapshot"),
                         ("POST", "/leader/transfer?group=99"), ("POST", "/node/add?node=1"),
                         ("POST", "/node/remove?node=99"), ("POST", "/node/replace?node=99&by=98")]:
        status, body = request(node, method, path)
        if status in (404, 405):
            continue
        route = path.partition("?")[0]
        yield f"route {method} {route}"
        if route != "/metrics":
            yield from names_of_json(route, body)


def names_of_console_routes(node):
    for path in CONSOLE_ROUTES:
        status, body = request(node, "GET", f"/console/{path}")
        if status == 200:
            route = f"/console/{path.partition('?')[0]}"
            yield f"route GET {route}"
            yield from outer_names_of_json(route, body)


def names_of_redis_protocol(node):
    call = raw_client(node).execute_command
    yield from (f"command {name.decode()}" for name in call("COMMAND", "LIST"))
    yield from (f"config {name.decode()}" for name in call("CONFIG", "GET", "*")[::2])
    for source, text in [("info", call("INFO", "everything")),
                         ("cluster-info", call("CLUSTER", "INFO"))]:
        for field in re.findall(r"^(\w+):", text.decode(), re.MULTILINE):
            # Others depend on what has happened so far.
            if not re.match(r"cmdstat_|errorstat_|latency_percentiles_|slave\d", field):
                yield f"{source} {field}"


def names_of_metrics(node):
    for name, labels in re.findall(r"^(\w+)(?:\{(.*)\})? \S+$", node.metrics(), re.MULTILINE):
        yield f"metric {name}"
        yield from (f"metric-label {name} {label}" for label in re.findall(r'(\w+)="', labels))


def names_of_operator_commands(node, folder):
    for command, arguments in [("status", ""), ("node list", ""), ("node add", "1"),
                               ("node remove", "99"), ("node replace", "99 98"),
                               ("leader transfer", "--group 99"), ("snapshot create", ""),
                               ("shard list", ""), ("backup", f"--to {folder}"),
                               ("config set", "timeout 0"), ("config get", ""),
                               ("config unset", "timeout"), ("shard cancel", "99"), ("top", ""),
                               ("export", f"--to {folder}.rdb"),
                               ("diagnose", f"--to {folder}.tar.gz")]:
        output = run([node.binary, *command.split(), *arguments.split(), "--json", "--addr",
                      node.internal_address])
        if output.stdout:
            names = outer_names_of_json if command == "top" else names_of_json
            yield from names(command, output.stdout)


def names_of_archive_commands(binary, folder):
    with tarfile.open(RELEASES / "archive-1/archive.tar.xz") as files:
        files.extractall(folder)
    for command, arguments in [("archive list", ""),
                               ("restore", f"--at latest --data-dir {folder}/restored")]:
        output = run([binary, *command.split(), "--from", folder / "archive", *arguments.split(),
                      "--json"])
        if output.stdout:
            yield from names_of_json(command, output.stdout)


def names_of_offline_commands(node):
    for command in ("inspect --entries : --values", "snapshot list", "snapshot verify"):
        output = run([node.binary, *command.split(), "--json", "--data-dir", node.directory])
        yield from names_of_json(command.partition(" --")[0], output.stdout)


def collect(cluster, read, is_complete=lambda names: True):
    """Stops the cluster. Polls until `is_complete`, since a node adds metrics as it works."""
    first = cluster.node(1)
    names = {*names_of_command_line(first.binary), *names_of_sources(read)}
    for node in cluster.nodes:
        client = node.client()
        client.set("key", "value", ex=1000)
        client.get("key")
    names.update(names_of_routes(first), names_of_console_routes(first))
    names.update(names_of_operator_commands(first, cluster.directory / "backups"))

    def add_names_of_nodes():
        for node in cluster.nodes:
            names.update(names_of_redis_protocol(node), names_of_metrics(node))
            status, page = node.admin("/status")
            # Only a leader reports followers. Both sources give the same report.
            if status == 200:
                names.update(names_of_json("/status", page), names_of_json("status", page))
            else:
                names.update(names_of_json("status", node.ask("status", "--json").stdout))
        return is_complete(names)

    try:
        wait_until(add_names_of_nodes, 5, "all names")
    except AssertionError:
        pass  # the caller names what is missing
    for node in cluster.nodes:
        node.stop()
    names.update(names_of_offline_commands(first),
                 names_of_archive_commands(first.binary, cluster.directory / "archived"))
    return names
