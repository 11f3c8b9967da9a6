"""Gets, sets and deletes the config and the mode of the registry or of a subject."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kbroker.registry.errors import Code, RegistryError, unsupported
from kbroker.registry.state import CONFIG, MODE, setting_record

if TYPE_CHECKING:
    from kbroker.registry.schema import Fields

    from .call import Call

_DIRECTIONS: Final = ("BACKWARD", "FORWARD", "FULL")
LEVELS: Final = ("NONE", *_DIRECTIONS, *(f"{each}_TRANSITIVE" for each in _DIRECTIONS))
MODES: Final = ("READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT")


def get_config(call: Call) -> Fields:
    return _get(call, CONFIG, Code.NO_SUBJECT_LEVEL)


def get_mode(call: Call) -> Fields:
    return _get(call, MODE, Code.NO_SUBJECT_MODE)


def set_config(call: Call) -> Fields:
    call.check_writable()
    for name, value in call.body.items():
        if value and name not in ("compatibility", "normalize"):
            raise unsupported(f"the config field {name!r:.100}")
    config = dict(call.state.settings.get((CONFIG, call.scope), {}))
    response: Fields = {}
    if isinstance(normalize := call.body.get("normalize"), bool):
        config["normalize"] = response["normalize"] = normalize
    if call.body.get("compatibility") is not None or not response:
        level = _choice(call, "compatibility", LEVELS, Code.INVALID_LEVEL)
        config["compatibilityLevel"] = response["compatibility"] = level
    call.records.append(setting_record(CONFIG, call.scope, config))
    return response


def set_mode(call: Call) -> Fields:
    mode = _choice(call, "mode", MODES, Code.INVALID_MODE)
    if mode == "IMPORT" and call.mode != mode and not call.flag("force"):
        subjects = call.state.subjects if call.scope is None else [call.scope]
        if any(map(call.state.versions, subjects)):
            message = "Cannot import, since there are schemas already. Set force=true."
            raise RegistryError(Code.NOT_PERMITTED, message)
    call.records.append(setting_record(MODE, call.scope, {"mode": mode}))
    return {"mode": mode}


def delete_config(call: Call) -> Fields:
    call.check_writable()
    return _delete(call, CONFIG)


def delete_mode(call: Call) -> Fields:
    return _delete(call, MODE)


def _get(call: Call, kind: str, if_missing: Code) -> Fields:
    is_set = call.scope is None or (kind, call.scope) in call.state.settings
    if not is_set and not call.flag("defaultToGlobal"):
        raise RegistryError(if_missing, f"Subject '{call.scope}' has no {kind.lower()} of its own.")
    return call.state.setting(kind, call.scope)


def _delete(call: Call, kind: str) -> Fields:
    previous = _get(call, kind, Code.SUBJECT_NOT_FOUND)
    call.records.append(setting_record(kind, call.scope, None))
    return previous


def _choice(call: Call, name: str, choices: tuple[str, ...], if_invalid: Code) -> str:
    value = call.body.get(name)
    if not isinstance(value, str) or value.upper() not in choices:
        raise RegistryError(if_invalid, f"Invalid {name}. Use one of {', '.join(choices)}.")
    return value.upper()
