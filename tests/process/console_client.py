"""Requests to the console's routes."""

import base64
import contextlib
import http.client
import json
import urllib.parse

from cluster import PATIENCE


def get(node, path, login=None, headers=()):
    """(status, JSON) of a request such as the console sends. A header set to None is left out."""
    headers = {"X-Seshat": "1", **dict(headers)}
    if login:
        pair = f"{urllib.parse.quote(login[0])}:{login[1]}"
        headers["Authorization"] = "Basic " + base64.b64encode(pair.encode()).decode()
    connection = http.client.HTTPConnection(node.admin_address, timeout=10 * PATIENCE)
    with contextlib.closing(connection):
        connection.request("GET", path, headers={k: v for k, v in headers.items() if v is not None})
        response = connection.getresponse()
        return response.status, json.loads(response.read())


def ask(node, route, login=None, **query):
    return get(node, f"/console/{route}?{urllib.parse.urlencode(query)}", login)


def read(node, route, login=None, **query):
    """The JSON of a request that must succeed."""
    status, body = ask(node, route, login, **query)
    assert status == 200, body
    return body


def add_user(node, name, rules):
    """Returns its login."""
    node.client().execute_command("ACL", "SETUSER", name, "reset", "on", ">secret", *rules.split())
    return name, "secret"
