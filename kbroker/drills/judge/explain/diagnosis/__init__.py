"""Names the service's likely bug (`Mistake`) from what happened to one input record. No I/O.

The record's *trace* has its fetches, calls, writes and commits. The record is *released* when the
service commits its offset or acknowledges it. Each function returns UNKNOWN rather than guess,
because a wrong cause costs a team more time than none.
"""
