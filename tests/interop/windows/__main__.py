"""Fetch what the tests of this folder need, and run them where there is nothing but loopback.

python -m tests.interop.windows tests/interop/windows                  # all of them
python -m tests.interop.windows tests/interop/windows/test_soak.py -x  # these go to pytest
"""

import os
import sys

from tests.interop.hosts import in_own_network, is_in_own_network

from . import supplies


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
    # Some tests outlast pytest's watchdog, and each command under Wine has its own limit.
    pytest = [sys.executable, "-m", "pytest", "-o", "faulthandler_timeout=0"]
    os.execv(sys.executable, [*pytest, *sys.argv[1:]])


if __name__ == "__main__":
    main()
