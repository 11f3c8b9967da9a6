"""Finds how the results of a round differ from those of the baseline run."""
