"""Owns the code that handlers share: a request's context, delayed responses and forwarding.

It also has the parts of Produce and Fetch that would not fit into their handlers.
"""
