"""Carries out the faults of one round: the `Context` through which their definitions act."""
