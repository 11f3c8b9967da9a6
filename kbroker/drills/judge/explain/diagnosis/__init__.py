"""Names the mistake behind a harm, if the trail of an input shows it. It does no I/O.

Each function returns UNKNOWN rather than guess: a wrong cause costs a team more than none.
"""
