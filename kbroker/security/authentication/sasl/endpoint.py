"""Reads from an identity provider's URL, which must have been allowed at the start.

Redirects are not followed, since they could lead to a URL that is not allowed. No error quotes what
was read (CVE-2025-27817).
"""

import http.client
from contextlib import ExitStack
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit
from urllib.request import url2pathname

import trio

from kbroker.config import BrokerConfig
from kbroker.security.authentication.settings import (
    FILE_BYTES_MAX,
    SecuritySettings,
    read_file,
    require_extra,
)

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.config.definition.key import Key
    from kbroker.security.authentication.tls.session import Context

TIMEOUT_S: Final = 10.0


class EndpointError(Exception):
    """The URL cannot be read, or its content cannot be used."""


class Endpoint:
    """An `http:`, `https:` or `file:` URL."""

    def __init__(
        self, settings: SecuritySettings, key: Key[str | None], jaas_options: Mapping[str, str]
    ) -> None:
        """As in Kafka, `ssl.*` options of the JAAS entry configure HTTPS.

        Raises ConfigError if the URL in `key` is missing, malformed or not allowed.
        """
        url, allowed = settings[key] or "", BrokerConfig.kbroker_oauthbearer_allowed_urls
        try:
            self._url = urlsplit(url)
        except ValueError:
            raise settings.error(key, "it is not a URL") from None
        if self._url.scheme not in ("http", "https", "file") or "@" in self._url.netloc:
            raise settings.error(key, "it must be an http:, https: or file: URL without a user")
        is_limited = settings[allowed] or settings.behaviour.requires_allowed_oauth_urls
        if is_limited and url not in settings[allowed]:
            raise settings.error(
                key,
                f"the URL is not allowed. Add it to {allowed.name}, or to "
                "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls in KAFKA_OPTS",
            )
        self.key_name = settings.name(key)
        self.is_file = self._url.scheme == "file"
        self._context: Context | None = None
        if self._url.scheme == "https":
            require_extra("TLS", "cryptography", "OpenSSL")
            from kbroker.security.authentication.tls.contexts import client_context

            self._context = client_context(SecuritySettings(jaas_options))

    async def read(self, body: str | None = None, headers: Mapping[str, str] = {}) -> bytes:
        """Return the content, with a POST if there is a body. Raises EndpointError on failure."""
        with trio.move_on_after(TIMEOUT_S):
            return await trio.to_thread.run_sync(
                self.read_blocking, body, headers, abandon_on_cancel=True
            )
        raise EndpointError(f"the URL did not respond within {TIMEOUT_S:g} s")

    def read_blocking(self, body: str | None = None, headers: Mapping[str, str] = {}) -> bytes:
        """Do as `read` in the calling thread."""
        try:
            return self._read(body, headers)
        except OSError as error:
            raise EndpointError(f"cannot read the URL: {error.strerror or error}") from None
        except (http.client.HTTPException, ValueError) as error:
            raise EndpointError(f"cannot read the URL: {type(error).__name__}") from None

    def _read(self, body: str | None, headers: Mapping[str, str]) -> bytes:
        url = self._url
        if self.is_file:
            return read_file(url2pathname(url.path))
        connection = http.client.HTTPConnection(url.netloc, timeout=TIMEOUT_S)
        with ExitStack() as stack:
            stack.callback(connection.close)
            if self._context is not None:
                from kbroker.security.authentication.tls.session import TlsSocket

                connection.default_port = http.client.HTTPS_PORT
                connection.port = url.port or http.client.HTTPS_PORT
                connection.connect()
                plain = stack.enter_context(connection.sock)
                connection.sock = TlsSocket(plain, self._context.connect(connection.host))
            target = (url.path or "/") + (f"?{url.query}" if url.query else "")
            connection.request("GET" if body is None else "POST", target, body, dict(headers))
            with connection.getresponse() as response:
                if response.status != http.client.OK:
                    raise EndpointError(f"the URL responded with HTTP status {response.status}")
                return response.read(FILE_BYTES_MAX)
