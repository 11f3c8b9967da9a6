"""Runs the projects in docs/examples."""

# needs: java go node
