"""The schema registry with stock clients."""
