"""Steers generated requests to a topic and a group that exist, and keeps them quick."""

import os
import zlib

import schemathesis


def is_integer(value):
    return str(value).lstrip("+").isascii() and str(value).lstrip("+").isdigit()


@schemathesis.serializer("application/x-ndjson")
def lines(ctx, value):
    return str(value).encode(errors="replace")


@schemathesis.hook
def before_call(ctx, case, kwargs):
    path, query = case.path_parameters or {}, case.query or {}
    body = case.body if isinstance(case.body, dict) else {}
    # Random names reach only the 404. The choice is a function of the case, so that a failure can be replayed.
    steered = zlib.crc32(repr((path, query, body)).encode()) % 4 != 0
    if case.method.upper() == "DELETE" and "offset" not in path:
        if path.get("topic") == "fixture":
            path["topic"] = "other"
    elif case.path.endswith("/configs") and case.method.upper() == "PATCH":
        pass  # a changed config could make the fixture refuse the other requests
    elif case.path.endswith("/quotas") and isinstance(body.get("entity"), dict):
        body["entity"] = {kind: name or "other" for kind, name in body["entity"].items()}  # a default quota would slow the other requests
    elif case.path.endswith("/events") and case.method.upper() == "GET":
        # A stream that opens lasts for minutes, so only its refusals are tested here.
        path["topic"] = "no-such-topic"
    elif steered:
        path.update({name: "fixture" for name in path if name in ("topic", "group")})
        if "name" in path:
            path["name"] = "fixture-queue"
        path.update({name: int(path[name]) % 2 for name in ("partition", "offset") if is_integer(path.get(name))})
        if "cursor" in query:
            query["cursor"] = os.environ["CURSOR"]
        if "cursor" in body:
            body.update(topic="fixture", cursor=os.environ["CURSOR"])
    if isinstance(query, dict) and is_integer(query.get("wait")) and 0 < int(query["wait"]) <= 60:
        query["wait"] = 0 if steered else 1
    # Valid topics with thousands of partitions would only fill the disk.
    if is_integer(body.get("partitions")) and 8 < int(body["partitions"]) <= 1_000_000:
        body["partitions"] = 8
    # A full queue rightly answers a producer with 503, which would count as a server error.
    if type(body.get("max_bytes")) is int and 0 < body["max_bytes"] < 1 << 30:
        body["max_bytes"] = 1 << 30
    # The HTTP server refuses a request line of more than 16 KiB before the API sees it.
    for name, value in query.items() if isinstance(query, dict) else ():
        if isinstance(value, list) and len(repr(value)) > 1000:
            query[name] = [item[:100] if isinstance(item, str) else item for item in value[:8]]
