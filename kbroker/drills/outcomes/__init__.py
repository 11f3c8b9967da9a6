"""Makes the results that reports show from the verdicts of a search. It judges nothing."""
