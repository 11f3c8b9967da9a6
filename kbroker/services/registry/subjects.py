"""Subject names. `:.NAME:subject` is in the context `.NAME`, and any other name is in `.`."""

from typing import Final

DEFAULT_CONTEXT: Final = "."
GLOBAL_CONTEXT: Final = ".__GLOBAL"  # has no subjects, only settings for all contexts
ALL_CONTEXTS: Final = ":*:"


def split_subject(name: str) -> tuple[str, str]:
    """Return the context, and the rest of the name."""
    if not name.startswith(":."):
        return DEFAULT_CONTEXT, name
    context, _, rest = name[1:].partition(":")
    return context, rest


def context_of(name: str | None) -> str:
    return split_subject(name or "")[0]


def in_context(context: str, name: str) -> str:
    """Return the full name of a subject, which is in `context` unless it names its own."""
    if name.startswith(":."):
        context, name = split_subject(name)
    return name if context == DEFAULT_CONTEXT else f":{context}:{name}"


def is_within(name: str, scope: str | None) -> bool:
    """Tell whether `scope` is the subject, its context as `:.NAME:`, or None, which means all."""
    return scope in (None, name, in_context(context_of(name), ""))
