"""The troubles that a service can be put through, and their names."""
