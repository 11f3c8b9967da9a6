"""Carries out the troubles of one round: the `Scene` through which their definitions act."""
