"""A mypy plugin that reports code which depends on the iteration order of a set.

The order of a set depends on the addresses of objects and on hashes of strings, which differ from
one process to the next: a run could not be repeated. Only a set of integers has the same order
again. Sort it, or keep a dict instead. Where the order changes nothing that anybody can see, say so
with `# type: ignore[set-order]`.
"""

from pathlib import Path
from typing import TYPE_CHECKING

from mypy.errorcodes import ErrorCode
from mypy.plugin import Plugin
from mypy.types import Instance, get_proper_type

if TYPE_CHECKING:
    from collections.abc import Callable

    from mypy.plugin import FunctionContext, MethodContext
    from mypy.types import Type

ROOT = Path(__file__).resolve().parent.parent.parent
# Commands and fixtures are not simulated.
PRODUCT = [ROOT / each for each in ("kbroker", "wire", "storage", "controller")]
NOT_SIMULATED = [
    ROOT / "kbroker" / each
    for each in (
        "cli",
        "container/start",
        "container/scripts",
        "drills",
        "testing",
        "common/releases",
    )
]
SETS = {"builtins.set", "builtins.frozenset", "typing.AbstractSet", "weakref.WeakSet"}
TAKING = {f"{each}.__iter__" for each in SETS} | {"builtins.set.pop"}
COPYING = {"builtins.list", "builtins.tuple", "builtins.iter", "builtins.enumerate", "builtins.zip"}
COPYING |= {"collections.deque", "builtins.map", "builtins.filter"}

SET_ORDER = ErrorCode("set-order", "The order of a set differs between runs", "Repeatable runs")


class SetOrder(Plugin):
    def get_method_hook(self, fullname: str) -> Callable[[MethodContext], Type] | None:
        return _takes if fullname in TAKING else None

    def get_function_hook(self, fullname: str) -> Callable[[FunctionContext], Type] | None:
        return _copies if fullname in COPYING else None


def _takes(context: MethodContext) -> Type:
    _complain(context, context.type)
    return context.default_return_type


def _copies(context: FunctionContext) -> Type:
    for types in context.arg_types:
        for each in types:
            _complain(context, each)
    return context.default_return_type


def _complain(context: MethodContext | FunctionContext, of: Type) -> None:
    of = get_proper_type(of)
    if not (isinstance(of, Instance) and of.type.fullname in SETS):
        return
    element = get_proper_type(of.args[0])
    is_int = isinstance(element, Instance) and element.type.fullname == "builtins.int"
    if not is_int and _is_simulated(context.api.path):
        context.api.fail("The order of a set differs between runs", context.context, code=SET_ORDER)


def _is_simulated(path: str) -> bool:
    found = Path(path).resolve()
    return any(found.is_relative_to(each) for each in PRODUCT) and not any(
        found.is_relative_to(each) for each in NOT_SIMULATED
    )


def plugin(version: str) -> type[Plugin]:
    return SetOrder
