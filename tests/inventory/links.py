"""What TCP (RFC 9293) and HTTP/1 (RFC 9110, 9112) allow a link to do. Statuses are by number."""

from http import HTTPStatus

from . import covered, ruled_out


def table():
    return [str(each.value) for each in HTTPStatus]


def statuses(*numbers):
    return list(map(str, numbers))


TCP = [
    covered("a connection is refused", "connection-refused"),
    covered("a new connection is reset at once", "down"),
    covered("a SYN gets no response", "connect-timeout"),
    covered(["a reset before a call arrives", "a half-open connection is reset"], "reset"),
    covered("a reset after a call has taken effect", "lost-response"),
    covered("an orderly close before a call arrives", "closed"),
    covered("an orderly close after a call has taken effect", "closed-after"),
    covered("an idle connection is closed", "idle-close"),
    covered("an idle connection is reset", "down"),
    covered(["a call is delayed", "the receive window stays closed"], "delayed"),
    covered("packets to the server are dropped", "black-hole"),
    covered("packets from the server are dropped", "no-response"),
    covered("a connection stays silent for good", "dead-connection"),
    covered("a response ends early", "cut-response"),
    covered("a response comes in small segments", "slow-response"),
    # A new connection fails at once with nothing sent. An open one only records it as a soft error
    # (RFC 9293, section 3.9.2.2), and stays silent.
    covered("an ICMP error says that the host is unreachable", "connection-refused", "black-hole"),
    ruled_out(
        "segments are duplicated, reordered or damaged",
        "TCP repairs that, so an application sees only a delay.",
    ),
    ruled_out("urgent data", "Only a peer's protocol can send it, and a network never adds it."),
]
HTTP = [
    covered(statuses(100, 102, 103), "interim-response"),
    ruled_out(statuses(101), "It is sent only to a client that has asked for an upgrade."),
    ruled_out(
        statuses(200, 201, 202, 203, 204, 205, 206, 208, 226),
        "These are the successes of the service's own server, which the calm run has.",
    ),
    ruled_out(
        [*statuses(207), "a success whose body reports failed items"],
        "No link or proxy causes these. Only the server's own API sends them, in its own format.",
    ),
    covered(statuses(300, 301, 302, 303), "status-302"),
    ruled_out(statuses(304, 416, 417), "Only a condition in the request causes these."),
    ruled_out(statuses(305), "It is deprecated, and no server sends it."),
    covered(statuses(307, 308), "status-307"),
    # A client treats a status that it does not know like the first of its class.
    covered(statuses(400, 405, 406, 411, 414, 415, 418, 424, 426, 428, 431), "status-400"),
    covered(statuses(401, 407, 511), "status-401"),
    covered(statuses(402, 403, 451), "status-403"),
    covered(statuses(404, 410), "status-404"),
    covered(statuses(408, 421, 425), "status-408"),
    covered(statuses(409, 423), "status-409", "status-409-after"),
    covered(statuses(412), "status-412", "status-412-after"),
    covered(statuses(413), "status-413"),
    covered([*statuses(422), "the calls for one record always fail"], "poison-record"),
    covered([*statuses(429), "Retry-After in seconds"], "status-429"),
    covered(statuses(500, 501, 505, 506, 507, 508, 510), "status-500", "status-500-after"),
    covered(statuses(502), "status-502", "status-502-after"),
    covered(statuses(503), "refused", "long-down", "record-down"),
    covered(statuses(504), "status-504", "status-504-after"),
    covered("Retry-After with a date", "retry-date"),
    covered("an error with an HTML body", "status-502"),
    covered("a body is shorter than its framing says", "cut-response"),
    covered("Connection: close", "connection-close"),
    covered("a proxy changes the framing or the coding of a body", "reframed-response"),
]
ENTRIES = [*TCP, *HTTP]
