"""Cuts long work on the event loop into turns, so that requests are served in between.

`steps.py` is for code without I/O, and imports neither Trio nor a clock. `driver.py` decides when
to pause.
"""
