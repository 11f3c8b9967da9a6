"""Gets, sets and deletes the config and the mode of a context or of a subject."""

from typing import TYPE_CHECKING, Final

from kbroker.services.registry.contracts import check_rules, metadata_from, rule_set_from
from kbroker.services.registry.errors import Code, RegistryError, subject_not_found, unsupported
from kbroker.services.registry.schema import check_size, compact_json
from kbroker.services.registry.state import CONFIG, DEFAULTS, GLOBAL_SCOPE, MODE, setting_record

from .deletion import erase

if TYPE_CHECKING:
    from kbroker.services.registry.schema import Fields

    from .call import Call

_DIRECTIONS: Final = ("BACKWARD", "FORWARD", "FULL")
LEVELS: Final = ("NONE", *_DIRECTIONS, *(f"{each}_TRANSITIVE" for each in _DIRECTIONS))
MODES: Final = ("READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT")
_INVALID_CHOICE: Final = {
    "compatibility": "Invalid compatibility level. Valid values are none, backward, forward, full, "
    "backward_transitive, forward_transitive, and full_transitive",
    "compatibilityPolicy": "Invalid compatibilityPolicy. Use one of STRICT, LENIENT.",
    "mode": "Invalid mode. Valid values are READWRITE, READONLY, IMPORT and FORWARD.",
}
_PLAIN_FIELDS: Final = {
    "alias": str,
    "compatibilityGroup": str,
    "normalize": bool,
    "validateNewSchemas": bool,
}
# These are accepted only with the value that describes what the registry does anyway.
_FIXED_FIELDS: Final = {
    "aliasForDeks": "",
    "provenanceAlgorithm": "DISABLED",
    "validateFields": False,
    "validateRules": False,
}


def get_config(call: Call) -> Fields:
    return _get(call, CONFIG, Code.NO_SUBJECT_LEVEL)


def get_mode(call: Call) -> Fields:
    return _get(call, MODE, Code.NO_SUBJECT_MODE)


def set_config(call: Call) -> Fields:
    call.check_writable()
    changes = _config_changes(call)
    old = call.state.settings.get((CONFIG, call.scope), {})
    config = {name: value for name, value in (old | changes).items() if value is not None}
    check_size(compact_json(config))
    if config != old:
        call.records.append(setting_record(CONFIG, call.scope, config))
    return {"compatibility" if n == "compatibilityLevel" else n: v for n, v in config.items()}


def set_mode(call: Call) -> Fields:
    if str(call.body.get("mode")).upper() == "FORWARD":
        raise RegistryError(Code.INVALID_MODE, str(unsupported("the mode FORWARD")))
    mode = _choice(call, "mode", MODES, Code.INVALID_MODE)
    if mode == "IMPORT" and call.mode != mode and not call.flag("force"):
        versions = call.state.versions_within(call.scope)
        if not all(each.is_deleted for each in versions):
            message = "Cannot import since found existing subjects"
            raise RegistryError(Code.NOT_PERMITTED, message)
        erase(call, versions)  # their ids become free for the import
    call.records.append(setting_record(MODE, call.scope, {"mode": mode}))
    return {"mode": mode}


def delete_config(call: Call) -> Fields:
    call.check_writable()
    return _delete(call, CONFIG)


def delete_mode(call: Call) -> Fields:
    return _delete(call, MODE)


def _config_changes(call: Call) -> Fields:
    """Read the fields to set, or to remove if they are null.

    Unknown fields are skipped, because clients send back the `compatibilityLevel` of a GET.
    """
    changes: Fields = {}
    for name, value in call.body.items():
        if name == "compatibility":
            level = None if value is None else _choice(call, name, LEVELS, Code.INVALID_LEVEL)
            changes["compatibilityLevel"] = level
        elif name in ("defaultMetadata", "overrideMetadata"):
            changes[name] = metadata_from(value)
        elif name in ("defaultRuleSet", "overrideRuleSet"):
            changes[name] = rule_set_from(value)
            check_rules(changes[name])
        elif name == "compatibilityPolicy":
            if str(value).upper() in ("LOGICAL", "LOGICAL_V3"):
                raise unsupported(f"the config {name}={value}")
            policies = ("STRICT", "LENIENT")
            changes[name] = (
                None if value is None else _choice(call, name, policies, Code.INVALID_LEVEL)
            )
        elif name in _PLAIN_FIELDS:
            if _PLAIN_FIELDS[name] is bool and value in ("true", "false"):
                value = value == "true"
            if value is not None and not isinstance(value, _PLAIN_FIELDS[name]):
                raise RegistryError(Code.BAD_REQUEST, f"Invalid {name}: {value!r:.100}.")
            changes[name] = value
        elif name in _FIXED_FIELDS:
            if value not in (None, _FIXED_FIELDS[name]):
                raise unsupported(f"the config {name}={value!r:.100}")
            changes[name] = value
    return changes


def _get(call: Call, kind: str, if_missing: Code) -> Fields:
    if call.flag("defaultToGlobal"):
        return call.state.setting(kind, call.scope)
    own = call.state.settings.get((kind, call.scope))
    if own is None and call.scope not in (None, GLOBAL_SCOPE):
        if if_missing is Code.SUBJECT_NOT_FOUND:
            raise subject_not_found(str(call.scope))
        what = "mode" if kind == MODE else "compatibility"
        message = f"Subject '{call.scope}' does not have subject-level {what} configured"
        raise RegistryError(if_missing, message)
    return DEFAULTS[kind] | (own or {})


def _delete(call: Call, kind: str) -> Fields:
    previous = _get(call, kind, Code.SUBJECT_NOT_FOUND)
    call.records.append(setting_record(kind, call.scope, None))
    return previous


def _choice(call: Call, name: str, choices: tuple[str, ...], if_invalid: Code) -> str:
    value = call.body.get(name)
    if not isinstance(value, str) or value.upper() not in choices:
        raise RegistryError(if_invalid, _INVALID_CHOICE[name])
    return value.upper()
