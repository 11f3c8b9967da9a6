"""Keeps secrets, and the names of other people's topics and groups, out of the results.

The guard hides foreign names from raw responses. This is for what stock clients put in messages.
"""

import re
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from kbroker.compat.reports.results import Field

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from kbroker.compat.reports.results import Run

QUOTED = re.compile(r"""(?<=['"])[^'"]+(?=['"])""")
NAME = re.compile(r"[\w.-]*\w")  # in a log, a partition's number may follow


def redact(run: Run, secrets: Sequence[str], foreign_names: Collection[str]) -> None:
    def hidden(value: Any) -> Any:
        if isinstance(value, str):
            for secret in secrets:
                value = value.replace(secret, "[hidden]")
        elif isinstance(value, list):
            return [hidden(one) for one in value]
        elif isinstance(value, dict):
            return {key: hidden(one) for key, one in value.items()}
        return value

    def said(value: Any) -> Any:
        if isinstance(value, str):
            value = QUOTED.sub(lambda m: "[foreign]" if m[0] in foreign_names else m[0], value)
        return hidden(value)

    def logged(word: re.Match[str]) -> str:
        is_foreign = word[0] in foreign_names or word[0].rpartition("-")[0] in foreign_names
        return "[foreign]" if is_foreign else word[0]

    run.ended = said(run.ended)
    run.command = hidden(run.command)
    run.left_behind = hidden(run.left_behind)
    for check in run.checks:
        check.reason = said(check.reason)
        for index, one in enumerate(check.differences):
            clean = said if one.failure else hidden
            check.differences[index] = replace(
                one,
                request=hidden(one.request),
                actual=hidden(one.actual),
                before=tuple(
                    replace(each, request=hidden(each.request), response=hidden(each.response))
                    for each in one.before
                ),
                failure=said(one.failure),
                output=tuple(NAME.sub(logged, line) for line in one.output),
                fields=tuple(Field(f.path, clean(f.expected), clean(f.actual)) for f in one.fields),
            )
