"""Drills: named troubles that happen in production. Imported only with kbroker.drill.

`troubles/` defines each trouble, and `catalogue.py` names lists of them. Beside a hub,
`drilling.py` carries out that of a test suite, in the terms of `steps.py`: `aim.py` chooses the
requests to hit, and `timeline.py` notes what happened.
`kbroker/testing/drills/` runs the application and judges the outcome.
"""
