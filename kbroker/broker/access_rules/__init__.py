"""The access rule of each API.

A row of an API table names its rule as `module:function` of this package. A rule stands in front of
the row's handler: it refuses what the client may not do, passes on the rest, and removes from the
response what the client may not see.
"""
