"""Defines how an option is declared: its flag, its help, and the type and limits of its value."""

from copy import copy
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, Literal, NamedTuple

from kbroker.harness.control.errors import InvalidArgument, unknown

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence


class Count(NamedTuple):
    minimum: int

    def check(self, flag: str, value: int) -> None:
        if type(value) is not int or value < self.minimum:
            raise InvalidArgument(f"{flag} must be a whole number of at least {self.minimum}.")


class Seconds(NamedTuple):
    may_be_zero: bool = False

    def check(self, flag: str, value: float) -> None:
        if not (value >= 0 if self.may_be_zero else value > 0):  # NaN is neither
            limit = "0 seconds or more" if self.may_be_zero else "more than 0 seconds"
            raise InvalidArgument(f"{flag} must be {limit}.")


class Choice(NamedTuple):
    noun: str
    values: Sequence[str]

    def check(self, _: str, value: str) -> None:
        if value not in self.values:
            raise unknown(self.noun, value, self.values)


# The last four can be given several times. Names may also have commas between them. Pairs are
# NAME=VALUE on the command line, a table in an options file, and a mapping in `drill()`. Tables
# are nested.
type Form = Count | Seconds | Choice | Literal["flag", "text", "names", "paths", "pairs", "tables"]
_EMPTY: Final[Mapping[object, object]] = {
    "flag": False,
    "names": (),
    "tables": (),
    "paths": {},
    "pairs": {},
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Option:
    flag: str  # without its dashes, it is also the key in an options file
    form: Form
    metavar: str | None
    help: str
    default: object  # of the field; unless it is declared, None or the form's empty value
    keyword: str = ""  # of `drill()`, if that is not `name`
    read: Callable[[Any], Any] | None = None  # converts what argparse gives; raises UserError
    is_for_service: bool = True  # a test suite refuses it
    is_repeated: bool = True  # the command that reruns a drill has it

    @property
    def name(self) -> str:
        """The name under which argparse stores the value."""
        return self.flag[2:].replace("-", "_")

    def is_given(self, value: object) -> bool:
        """Return False for the default, and for an empty text or list."""
        return value != self.default and (bool(value) or value == 0)


def option(usage: str, form: Form, help: str, **more: Any) -> Any:
    """Declare the field that an option sets. `usage` is like "--jobs N"; see `Option` for more."""
    flag, _, metavar = usage.partition(" ")
    more.setdefault("default", _EMPTY.get(form))
    declared = Option(flag=flag, form=form, metavar=metavar or None, help=help, **more)
    return field(default_factory=lambda: copy(declared.default), metadata={"option": declared})


def option_words(values: Mapping[str, object]) -> list[str]:
    """Return the command line that gives the options these values."""
    words = ["kbroker", "drill"]
    for option, value in values.items():
        for each in value if isinstance(value, list) else [value]:
            if each is True:
                words.append(option)
            elif each is not None and each is not False:
                is_like_option = str(each).startswith("-")
                words += [f"{option}={each}"] if is_like_option else [option, str(each)]
    return words
