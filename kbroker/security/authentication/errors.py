"""The errors of a failed login or TLS handshake."""


class AuthenticationError(Exception):
    """A login failed. The text goes to the log, so it never contains a secret."""


class PublicAuthenticationError(AuthenticationError):
    """A login failed, and the client is sent the text too. It is Kafka's text."""


class TlsError(OSError):
    """A TLS handshake or record is refused, by either side. The message gives the cause."""
