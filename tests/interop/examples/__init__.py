"""Runs the projects in docs/examples."""
