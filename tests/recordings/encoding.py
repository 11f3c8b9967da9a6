"""Converts the judge's input to JSON and back.

An object is stored with the name of its class, and without the fields that have their default. So
a recording survives a new field and a moved module.
"""

import dataclasses
import enum
import importlib
import inspect
from functools import cache

from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.faults.fault import Fault, Proof

MODULES = (
    *("client.record_json.forms", "harness.control.batches", "harness.control.entries"),
    *("drills.report_types", "drills.options", "drills.options.services"),
    *("drills.seed.ids", "drills.seed.inputs", "drills.judge.inputs", "drills.judge.topology"),
    *("drills.judge.compare.ledger", "drills.judge.compare.outputs"),
    *(f"drills.events.{each}" for each in ("log", "observations", "summary", "survivors", "trace")),
    *(f"drills.faults.{each}" for each in ("scenarios", "events", "moments", "profile")),
)
_COLLECTIONS = {"tuple": tuple, "set": set, "frozenset": frozenset}


@cache
def _classes():
    modules = [importlib.import_module(f"kbroker.{name}") for name in MODULES]
    return {
        name: each
        for module in modules
        for name, each in vars(module).items()
        if inspect.isclass(each) and each.__module__ == module.__name__
    }


def _default_of(field):
    if field.default_factory is not dataclasses.MISSING:
        return field.default_factory()
    return field.default


def _fields_of(value):
    if dataclasses.is_dataclass(value):
        pairs = ((each, getattr(value, each.name)) for each in dataclasses.fields(value))
        return {each.name: own for each, own in pairs if own != _default_of(each)}
    return value._asdict() if isinstance(value, tuple) else vars(value)


def encode(value, scrub=lambda text: text):
    """Return a value in JSON's types. `scrub` changes each text in it."""
    numbers = {}  # of the objects that are compared by identity, which are stored only once

    def convert(value):
        kind = type(value)
        if value is None or kind in (bool, int, float):
            return value
        if kind is str:
            return scrub(value)
        if kind is list:
            return [*map(convert, value)]
        if kind in _COLLECTIONS.values():
            return {kind.__name__: [*map(convert, value)]}
        if kind is bytes:
            return {"bytes": value.decode("latin-1")}
        if kind is range:
            return {"range": [value.start, value.stop]}
        if isinstance(value, dict):
            return {"dict": [[convert(key), convert(each)] for key, each in value.items()]}
        if kind is Fault:
            return {"fault": value.name, "sizes": {e.name: n for e, n in value.chosen.items()}}
        if kind is Proof:
            owner = next(each for each in FAULTS.values() if value in each.evidence)
            return {"proof": owner.name, "number": owner.evidence.index(value)}
        assert _classes().get(kind.__name__) is kind, f"add the module of {kind} to MODULES"
        if isinstance(value, enum.Enum):
            return {"class": kind.__name__, "member": value.name}
        found = {"class": kind.__name__}
        if kind.__eq__ is object.__eq__:
            if id(value) in numbers:
                return {"same": numbers[id(value)]}
            found["id"] = numbers[id(value)] = len(numbers)
        fields = {name: convert(e) for name, e in _fields_of(value).items()}
        return found | {"fields": fields}

    return convert(value)


def decode(encoded):
    objects = {}

    def convert(value):
        match value:
            case list():
                return [*map(convert, value)]
            case {"bytes": text}:
                return text.encode("latin-1")
            case {"range": bounds}:
                return range(*bounds)
            case {"dict": pairs}:
                return {convert(key): convert(each) for key, each in pairs}
            case {"fault": name, "sizes": sizes}:
                fault = FAULTS[name]
                return fault.sized({e: sizes[e.name] for e in fault.sizes if e.name in sizes})
            case {"proof": name, "number": number}:
                return FAULTS[name].evidence[number]
            case {"same": number}:
                return objects[number]
            case {"class": name, "member": member}:
                return _classes()[name][member]
            case {"class": name, "fields": fields}:
                own = {key: convert(each) for key, each in fields.items()}
                made = _build(_classes()[name], own)
                objects[value.get("id")] = made
                return made
            case dict():
                ((name, items),) = value.items()
                return _COLLECTIONS[name](map(convert, items))
        return value

    return convert(encoded)


def _build(kind, fields):
    if issubclass(kind, tuple):
        return kind(**fields)
    if dataclasses.is_dataclass(kind):
        given = [each.name for each in dataclasses.fields(kind) if each.init]
        made = kind(**{name: fields.pop(name) for name in given if name in fields})
    else:
        made = kind.__new__(kind)
    for name, each in fields.items():
        setattr(made, name, each)
    return made
