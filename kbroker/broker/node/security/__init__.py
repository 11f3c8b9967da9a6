"""Owns the set-up of a node's authentication, authorizer and first SCRAM users."""
