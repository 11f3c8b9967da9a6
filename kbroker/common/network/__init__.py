"""Transports and streams, shared by the server and the client."""
