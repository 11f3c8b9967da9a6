"""Which contained exceptions are kept for the user."""

from kbroker.common.failures import FAILURES_MAX, Failure, Failures, report_failure


def test_the_first_exception_of_each_line_is_kept():
    with Failures().collecting() as failures:
        for name in ("first", "repeated", "other"):
            try:
                if name == "other":
                    raise KeyError(name)
                raise KeyError(name)
            except KeyError as error:
                report_failure(ExceptionGroup("tasks", [error]), "a job")

    assert [each.partition(" (")[0] for each in failures.texts] == [
        "a job raised KeyError: 'first'",
        "a job raised KeyError: 'other'",
    ]


def test_failures_beyond_the_limit_are_neither_kept_nor_passed_on():
    passed = []
    failures = Failures(passed.append)
    for number in range(FAILURES_MAX + 1):
        failures.add(Failure(str(number), "text"))

    assert len(failures.texts) == len(passed) == FAILURES_MAX
