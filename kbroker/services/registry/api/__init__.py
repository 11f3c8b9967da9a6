"""The REST API. Each handler is a function of a `Call` that returns the response's JSON."""
