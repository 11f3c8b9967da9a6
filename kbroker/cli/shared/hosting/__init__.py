"""Owns what commands run beside their brokers, and their start in the background."""
