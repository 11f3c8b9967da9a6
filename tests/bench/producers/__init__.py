"""Every tested client library with every codec, since each frames its compressed batches its way.

A program of `programs/` gets its library's name as an argument. Each line of its input has a
bootstrap address, a topic, a codec and a path, with tabs between them. It sends each line of that
file as a value with a new producer, and prints `done` when all are acknowledged.
"""
