"""Judges each round of a service by comparing it with the baseline run. It does no I/O.

`inputs.py` has all that the judge is given, and `rounds.py` takes a round through four steps:

1. `compare/` finds how the results of the round differ from those of the baseline run.
2. `attribute/` divides the differences among the services, and names each harm with its facts.
3. `grade/` looks up the level of each harm in one table.
4. `explain/` writes the finding: its message, the story of one record, and the likely mistake.

`baseline/` judges the baseline run itself, which becomes the reference for all later rounds.

The section "Drills" of docs/architecture.md defines the terms, such as round, page and trace.
"""
