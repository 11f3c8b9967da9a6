"""Runs the script that the first argument names, for the files that `kbroker scripts` writes."""

import sys

from .main import run_as_script

if __name__ == "__main__":
    del sys.argv[0]
    run_as_script()
