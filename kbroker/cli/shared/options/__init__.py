"""Owns the argument parser, and the options that several commands have in common."""
