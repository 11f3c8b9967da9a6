"""Other people's test suites, and other clients and older releases of clients."""

# needs: java go node python3.10 python3.11
