"""The same loop in every client: consume records, and copy them in a transaction with offsets.

Each program takes BOOTSTRAP SOURCE TARGET. It exits at the first error and the test restarts it, so
exactly-once must hold across restarts.
"""
