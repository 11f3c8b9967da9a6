"""Finds how a service's results under faults differ from those of the run without faults."""
