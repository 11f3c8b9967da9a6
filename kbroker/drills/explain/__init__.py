"""Tells how a record came to harm, and names the mistake. It does no I/O."""
