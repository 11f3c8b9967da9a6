"""Decides `multipleOf` exactly. Python's `%` gives up on Decimals beyond 28 digits."""

from decimal import MAX_EMAX, MAX_PREC, MIN_EMIN, Context, Decimal

from kbroker.services.registry.budget import spend


def is_multiple(number: int | Decimal, divisor: int | Decimal) -> bool:
    """Return True if the quotient is whole. Only 0 is a multiple of 0."""
    if not number or not divisor:
        return not number
    (_, digits, exponent), (_, divisor_digits, divisor_exponent) = (
        Decimal(each).as_tuple() for each in (number, divisor)
    )
    spend((len(digits) + 4 * len(divisor_digits)) // 8)
    # A wider gap between the exponents changes nothing. The number is then smaller than the
    # divisor, or has all of its factors 2 and 5, of which there are fewer than four per digit.
    gap = int(exponent) - int(divisor_exponent)
    gap = max(-len(digits), min(gap, 4 * len(divisor_digits)))
    exact = Context(MAX_PREC, Emin=MIN_EMIN, Emax=MAX_EMAX)
    return not exact.remainder(Decimal((0, digits, gap)), Decimal((0, divisor_digits, 0)))
