"""Fetch what the tests of this folder need, and run them where there is nothing but loopback.

python -m tests.interop.windows                  # all of them
python -m tests.interop.windows -k soak -x       # options go to pytest
"""

import sys

import pytest

from tests.interop.hosts import in_own_network, is_in_own_network

from . import supplies, wine


def main():
    if not is_in_own_network():
        supplies.debian()
        supplies.python()
        supplies.wheels()
        supplies.examples()
        for each in (supplies.POWERSHELL, supplies.NODE, supplies.JAVA):
            supplies.conda(each)
    if not in_own_network(__package__):
        raise SystemExit("These tests need `ip`, and the right to create network namespaces.")
    raise SystemExit(pytest.main([str(wine.HERE), "-o", "faulthandler_timeout=0", *sys.argv[1:]]))


if __name__ == "__main__":
    main()
