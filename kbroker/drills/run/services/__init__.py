"""Runs one service's instances, gives them their environment, and intercepts their calls."""
