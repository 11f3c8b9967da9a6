"""Compiles expressions of java.util.regex, which Apache Kafka's settings and scripts take.

An expression means what it does in Java, or is refused with the cause. `parser` reads it into a
`tree` without flags. `backtracking` writes that for Python's `re`, and `linear` for RE2.
"""

from .backtracking import compile_trusted, replace_all, split
from .linear import compile_java
from .parser import parse
from .scanner import InvalidPattern

__all__ = ["InvalidPattern", "compile_java", "compile_trusted", "parse", "replace_all", "split"]
