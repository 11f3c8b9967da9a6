"""The clients of a simulated cluster, which report every response to the model."""
