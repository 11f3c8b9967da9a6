"""Regular expressions that come from requests, compiled by RE2.

Python's `re` backtracks, so one pattern could freeze the broker. RE2 matches in time linear in the
text, and refuses a pattern that needs more than 8 MiB.
"""

# Kafka's error messages have the words of RE2/J, where they differ from RE2's.
_JAVA_REASONS = {
    "missing )": "missing closing )",
    "missing ]": "missing closing ]",
    "no argument for repetition operator": "missing argument to repetition operator",
    "bad repetition operator": "invalid nested repetition operator",
    "invalid repetition size": "invalid repeat count",
    "invalid perl operator": "invalid or unsupported Perl syntax",
    "trailing \\": "trailing backslash at end of expression",
    "invalid named capture group": "invalid named capture",
}


class PatternError(ValueError):
    """The expression cannot be compiled. `reason` is the message without the offending part."""

    def __init__(self, message: str) -> None:
        super().__init__(message)
        reason = message.partition(": ")[0]
        self.reason = _JAVA_REASONS.get(reason, reason)


class Pattern:
    """A compiled expression in RE2's syntax, which Apache Kafka's RE2/J shares."""

    __slots__ = ("_compiled", "_unless")

    def __init__(self, expression: str, unless: Pattern | None = None) -> None:
        """Compile the expression, which is not to match any text that `unless` matches.

        Raises PatternError if it is invalid or too large.
        """
        import re2  # most brokers never see a pattern

        self._unless = unless
        options = re2.Options()
        options.log_errors = False
        options.never_capture = True
        try:
            self._compiled = re2.compile(expression, options)
        except re2.error as error:
            (message,) = error.args
            text = message.decode(errors="replace") if isinstance(message, bytes) else message
            raise PatternError(text) from error
        except UnicodeEncodeError as error:
            raise PatternError("invalid UTF-8") from error

    def matches(self, text: str) -> bool:
        """Return True if the whole text matches."""
        if self._unless is not None and self._unless.matches(text):
            return False
        return self._compiled.fullmatch(text) is not None
