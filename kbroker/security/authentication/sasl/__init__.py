"""The SASL mechanisms, on the side of the server and of the client."""
