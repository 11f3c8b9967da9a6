"""Stands in for the connections to a broker, and for the clock."""

from kbroker.compat import leftovers
from kbroker.wire.api_keys import API_TABLE

from .messages import built


class Clock:
    def __init__(self):
        self.now = 0

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds


def scripted(responses, **newest):
    """Return an Asker class, whose `sent` has each API's name, version and request.

    `responses` has, by API name, the fields, an error, or a function of the request and version.
    `newest` lowers the version that is advertised, and -1 drops the API.
    """

    class Asker(leftovers.Asker):
        sent = []  # noqa: RUF012

        def __init__(self, _host, _port, connector):
            type(self).connector = connector
            tops = {key: newest.get(api.name, 99) for key, api in API_TABLE.items()}
            self.served = {key: range(top + 1) for key, top in tops.items() if top >= 0}

        def ask(self, request, version, response):
            name = API_TABLE[request.API_KEY].name
            self.sent.append((name, version, request))
            found = responses.get(name, {})
            found = found(request, version) if callable(found) else found
            if isinstance(found, Exception):
                raise found
            return built(response, found)

        def __exit__(self, *_):
            pass

    return Asker
