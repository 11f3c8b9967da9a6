"""Owns a command's input and output: the standard streams, lines, tables and progress."""
