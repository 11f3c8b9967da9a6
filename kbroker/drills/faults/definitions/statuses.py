"""Faults of plain HTTP/1 calls, with one for each class of status (RFC 9110, section 15).

The drill responds as a proxy in front of the server would. calls.py has the status 503.
"""

from dataclasses import replace
from typing import Final

from kbroker.drills.faults.events import LinkEffect
from kbroker.drills.faults.fault import (
    MAY_DROP,
    OUTAGE_S,
    CallFault,
    Concerns,
    Fault,
    Need,
    Timing,
)

from .links import link_fault

_WRITES: Final = Need(
    "no call on that link is a POST, PUT or PATCH",
    lambda scenario, profile: scenario.moment.callee in profile.links_with_writes,
)
_CONDITIONS: Final = Need(
    "no write on that link has a precondition, such as If-Match",
    lambda scenario, profile: scenario.moment.callee in profile.links_with_conditions,
)


def _outage(status: int, in_production: str, more: str = "") -> Fault:
    return link_fault(
        f"status-{status}",
        f"gets the status {status}, as do all like it for a while",
        f"For {OUTAGE_S:g} s, HTTP calls have no effect and get the status {status}{more}.",
        in_production,
        CallFault(on_http=LinkEffect(status=status), timing=Timing.OUTAGE),
    )


def _once(status: int, in_production: str, more: str = "") -> Fault:
    return link_fault(
        f"status-{status}",
        f"gets the status {status}",
        f"An HTTP call has no effect, and gets the status {status}{more}.",
        in_production,
        CallFault(on_http=LinkEffect(status=status)),
    )


def _after(status: int, in_production: str) -> Fault:
    return link_fault(
        f"status-{status}-after",
        f"is carried out, but gets the status {status}",
        f"An HTTP call takes effect, but gets the status {status}.",
        in_production,
        CallFault(on_http=LinkEffect(status=status, loses_response=True)),
    )


def _of_writes(fault: Fault) -> Fault:
    assert fault.call_fault is not None
    return replace(
        fault,
        manual=f"{fault.manual} It hits only POST, PUT and PATCH.",
        call_fault=replace(fault.call_fault, only_writes=True),
        needs=(_WRITES,),
    )


def _of_conditional_writes(fault: Fault) -> Fault:
    assert fault.call_fault is not None
    return replace(
        fault,
        manual=f"{fault.manual} It hits only a POST, PUT or PATCH with `If-Match`, "
        "`If-None-Match` or `If-Unmodified-Since`.",
        call_fault=replace(fault.call_fault, only_writes=True, only_conditional=True),
        needs=(_CONDITIONS,),
    )


def _may_end_call(fault: Fault) -> Fault:
    """Return a copy of an HTTP status fault that excuses losing the failed call's records."""
    return replace(fault, exemptions=fault.exemptions | MAY_DROP, concerns=Concerns.CALL)


_BACK: Final = ", with a redirect to the same URL"

# Section 15.4.3: a client may follow it with a GET, so no server should send it to a POST.
STATUS_302: Final = _may_end_call(_once(302, "a proxy redirects by a rule for browsers", _BACK))
STATUS_307: Final = _once(307, "a server sends a call on to the leader of its cluster", _BACK)
STATUS_400: Final = replace(
    _outage(400, "a deployment of the API rejects valid calls, and is rolled back"), promise=3
)
STATUS_401: Final = replace(_outage(401, "a token expires, or a key is rotated"), promise=2)
STATUS_403: Final = _outage(403, "a new permission has yet to reach all servers")
# To a GET or a DELETE, it says that the resource does not exist, which a service may believe.
STATUS_404: Final = replace(
    _of_writes(_outage(404, "a proxy has no route to the API during a deployment")), promise=4
)
STATUS_408: Final = _once(408, "a request arrives too slowly, or on a connection that has expired")
# With many APIs it means "stored already", and so a service may take it for a success.
STATUS_409: Final = _may_end_call(_of_writes(_once(409, "two writers change one resource at once")))
STATUS_409_AFTER: Final = _of_writes(_after(409, "a proxy retries a call that has taken effect"))
# Section 13.1. After `If-None-Match: *`, it means "stored already" too.
STATUS_412: Final = _may_end_call(
    _of_conditional_writes(_once(412, "another writer has changed a resource since it was read"))
)
STATUS_412_AFTER: Final = _of_conditional_writes(
    _after(412, "a proxy retries a conditional call that has taken effect")
)
STATUS_413: Final = _of_writes(_once(413, "one proxy of several has a lower limit on bodies"))
# RFC 6585, section 4
STATUS_429: Final = replace(
    _outage(429, "the service exceeds the API's rate limit", ", with `Retry-After` in seconds"),
    promise=4,
)
STATUS_500: Final = replace(_outage(500, "the API cannot reach its own database"), promise=3)
STATUS_500_AFTER: Final = _after(500, "the API fails after it has stored a change")
STATUS_502: Final = _outage(502, "the server behind a proxy restarts")
STATUS_502_AFTER: Final = _after(502, "the server behind a proxy stops before it has responded")
STATUS_504: Final = _outage(504, "a proxy cannot reach the server behind it")
STATUS_504_AFTER: Final = replace(_after(504, "a call takes longer than a proxy waits"), promise=2)
# Section 10.2.3
RETRY_DATE: Final = link_fault(
    "retry-date",
    "gets the status 503, with a date in Retry-After",
    "An HTTP call has no effect, and gets the status 503 with a date in `Retry-After`.",
    "a proxy announces the end of some maintenance",
    CallFault(on_http=LinkEffect(status=503, names_date=True)),
)
# Section 15.2: a client must accept interim responses, even those that it does not expect.
INTERIM_RESPONSE: Final = link_fault(
    "interim-response",
    "gets the status 100 before its response",
    "An HTTP call gets the status 100 before its response.",
    "a server or a proxy sends interim responses unasked",
    CallFault(on_http=LinkEffect(has_interim=True)),
    promise=0.3,
)
# Section 7.7, and RFC 9112, section 7.1
REFRAMED_RESPONSE: Final = link_fault(
    "reframed-response",
    "gets its response through a proxy",
    "An HTTP response gets the field `Via`. If it has a `Content-Length`, its body comes in "
    "chunks instead, and with gzip if the call accepts that.",
    "a proxy or a CDN is put in front of the API",
    CallFault(on_http=LinkEffect(is_reframed=True)),
    promise=0.5,
)
# RFC 9112, section 9.6
CONNECTION_CLOSE: Final = link_fault(
    "connection-close",
    "gets a response that ends its connection",
    "An HTTP response has `Connection: close`, and a further call on its connection is reset.",
    "a server limits the calls on one connection, or is about to stop",
    CallFault(on_http=LinkEffect(is_last=True)),
)
