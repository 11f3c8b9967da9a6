"""Derives an operation's argument checks, help text and OpenAPI description from its signature.

Each parameter is `Annotated[TYPE, About(...)]`, where TYPE is str, int, float, bool, a Literal of
strings, a list, or a dict with strings as keys, perhaps with `| None`. The operation itself checks
items of the type `object`.
"""

import inspect
from dataclasses import dataclass, replace
from functools import cached_property
from types import UnionType
from typing import TYPE_CHECKING, Any, Final, Literal, Union, get_args, get_origin, get_type_hints

from .errors import InvalidArgument, unknown

if TYPE_CHECKING:
    from collections.abc import Callable

    from .messages import Fields

TEXT_MAX: Final = 32_767  # what the protocol can carry
_NAMES: Final = {
    str: "a string",
    int: "a whole number",
    float: "a number",
    bool: "true or false",
    list: "a list",
    dict: "an object",
}


@dataclass(frozen=True, slots=True)
class About:
    """The help text of a parameter, and its range if it is a number.

    For items annotated as `object`, `shape` gives the type to show in the OpenAPI description.
    """

    text: str
    minimum: float = 0
    maximum: float = 2**63 - 1
    is_duration: bool = False
    shape: object = Any


@dataclass(frozen=True, slots=True, kw_only=True)
class Parameter:
    name: str
    kind: type
    item: type  # of the items of a list, or the values of a dict
    choices: tuple[str, ...]
    about: About
    is_required: bool
    default: Any

    def check(self, value: object) -> None:
        """Raise InvalidArgument unless the parameter can have this value."""
        if type(value) is not self.kind and not (self.kind is float and type(value) is int):
            raise InvalidArgument(f"{self.name} must be {_NAMES[self.kind]}, not {value!r:.100}.")
        if isinstance(value, str):
            if self.choices and value not in self.choices:
                raise unknown(f"value of {self.name}", value, self.choices)
            if len(value) > TEXT_MAX or value != value.encode(errors="replace").decode():
                raise InvalidArgument(f"{self.name} is too long, or is not valid Unicode.")
        elif isinstance(value, int | float):
            if value > self.about.maximum:
                raise InvalidArgument(f"{self.name} must be at most {self.about.maximum}.")
            if not value >= self.about.minimum:  # NaN too
                raise InvalidArgument(f"{self.name} must be at least {self.about.minimum}.")
        elif isinstance(value, dict) and self.item is not object:
            for key, each in value.items():
                replace(self, name=f"Each key of {self.name}", kind=str).check(key)
                replace(self, name=key, kind=self.item).check(each)
        elif isinstance(value, list) and self.item is not object:
            for each in value:
                replace(self, name=f"Each of the {self.name}", kind=self.item).check(each)


class Operation:
    """A test operation: a function of the `Hub` and keyword arguments, returning a dict or None."""

    def __init__(
        self, function: Callable[..., Any], result: object = None, *, is_exclusive: bool = False
    ) -> None:
        """Wrap a function. `result` is the class in `results.py` that describes its result.

        Exclusive operations run one at a time, and finish even if the caller disconnects.
        """
        self.function = function
        self.result = result
        self.is_exclusive = is_exclusive
        self.description = inspect.getdoc(function) or ""
        self.summary = self.description.partition("\n")[0]

    @cached_property
    def parameters(self) -> dict[str, Parameter]:
        hints = get_type_hints(self.function, include_extras=True)
        _, *declared = inspect.signature(self.function).parameters.values()
        return {each.name: _parameter(each, hints[each.name]) for each in declared}

    def checked(self, arguments: Fields) -> Fields:
        """Return the arguments that are not None. Raises InvalidArgument if any is wrong."""
        for name in arguments:
            if name not in self.parameters:
                raise unknown("field", name, self.parameters)
        given = {name: value for name, value in arguments.items() if value is not None}
        for name, parameter in self.parameters.items():
            if name in given:
                parameter.check(given[name])
            elif parameter.is_required:
                raise InvalidArgument(f"{name} is missing: {parameter.about.text}.")
        return given


def http_path(operation: str) -> str:
    """Return the path at which HTTP offers an operation."""
    return f"/v1/{operation.replace('.', '/')}"


def _parameter(declared: inspect.Parameter, hint: Any) -> Parameter:
    kind, about = get_args(hint)
    if get_origin(kind) in (Union, UnionType):
        kind = get_args(kind)[0]
    choices = get_args(kind) if get_origin(kind) is Literal else ()
    is_required = declared.default is declared.empty
    return Parameter(
        name=declared.name,
        kind=str if choices else get_origin(kind) or kind,
        item=get_args(kind)[-1] if get_origin(kind) in (list, dict) else object,
        choices=choices,
        about=about,
        is_required=is_required,
        default=None if is_required else declared.default,
    )
