"""Builds requests and responses for tests."""

from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.codec import encode
from kbroker.wire.frame import request_header


def built(struct, fields):
    """Build a struct from plain data."""
    kinds = {raw[0]: raw[1] for raw in struct.FIELDS}

    def value(name, one):
        if isinstance(one, list):
            return [value(name, each) for each in one]
        kind = kinds[name][0] if isinstance(kinds[name], tuple) else kinds[name]
        return built(kind, one) if isinstance(one, dict) else one

    return struct(**{name: value(name, one) for name, one in fields.items()})


def frame(api, version=None, **fields):
    api = API_TABLE[ApiKey[api]]
    version = api.max_version if version is None else version
    data = request_header(api.key, version, 1, "c") + encode(built(api.request, fields), version)
    return len(data).to_bytes(4) + data


def screened(guard, api, **fields):
    response = built(API_TABLE[ApiKey[api]].response, fields)
    guard.screen(response)
    return response
