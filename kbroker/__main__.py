"""`python -m kbroker` does the same as the command `kbroker`."""

import sys

from kbroker.cli import main

if __name__ == "__main__":
    sys.exit(main())
