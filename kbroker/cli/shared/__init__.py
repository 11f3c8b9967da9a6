"""Owns the code that several commands use: options, input and output, and reaching a cluster."""
