"""Builds requests and responses for tests."""


def built(struct, fields):
    """Build a struct from plain data."""
    kinds = {raw[0]: raw[1] for raw in struct.FIELDS}

    def value(name, one):
        if isinstance(one, list):
            return [value(name, each) for each in one]
        kind = kinds[name][0] if isinstance(kinds[name], tuple) else kinds[name]
        return built(kind, one) if isinstance(one, dict) else one

    return struct(**{name: value(name, one) for name, one in fields.items()})
