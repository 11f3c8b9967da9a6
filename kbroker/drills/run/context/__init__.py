"""Carries out the troubles of one round: the `Context` through which their definitions act."""
