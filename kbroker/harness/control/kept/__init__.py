"""Keeps the data of a failed test as a file, and opens that file on brokers that change nothing."""
