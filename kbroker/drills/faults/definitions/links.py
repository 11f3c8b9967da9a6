"""TCP-level faults (RFC 9293) of the service's connections to databases and HTTP servers.

calls.py has the faults that also apply to Kafka requests, such as a connection reset.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.events import Called, IdleConnectionsClosed, LinkEffect
from kbroker.drills.faults.fault import (
    CALL_WAS_HIT,
    LONG_OUTAGE_S,
    OUTAGE_S,
    CallFault,
    Does,
    Exemption,
    Fault,
    Need,
    Spread,
    Target,
    Timing,
    applied,
    proof,
)
from kbroker.drills.faults.moments import ANY_LINK, Link, Phase, Site
from kbroker.drills.faults.sizes import around, lasting

if TYPE_CHECKING:
    from kbroker.drills.faults.context import Context

SLOW_RESPONSE_S: Final = 1.0
NOTICE_S: Final = 0.1  # for a close to reach a pool that watches its connections
RESPONSE_WAS_CHANGED: Final = proof("no call met the fault", Called, lambda call: any(call.effect))


def link_fault(
    name: str,
    clause: str,
    manual: str,
    in_production: str,
    call_fault: CallFault,
    *,
    outage_s: float = OUTAGE_S,
    promise: float = 1.0,
) -> Fault:
    """Return a fault that hits a database or HTTP call. `outage_s` applies only to an outage."""
    is_outage = call_fault.timing is Timing.OUTAGE
    effect = call_fault.link_effect(is_http=True)
    assert effect is not None
    return Fault(
        name=name,
        target=Target.CALL,
        clause=clause,
        manual=manual,
        in_production=in_production,
        at=(ANY_LINK,),
        # With other faults, it would mostly repeat what the pairs of `reset` and `down` show.
        goes_with=lambda scenario: scenario.does(Does.RESTART) or not scenario.has_action,
        call_fault=call_fault,
        sizes=(lasting(outage_s),) if is_outage else (),
        evidence=(CALL_WAS_HIT if effect.is_failure else RESPONSE_WAS_CHANGED,),
        exemptions=Exemption.DUPLICATES | Exemption.RESTARTS if is_outage else Exemption.DUPLICATES,
        promise=promise,
    )


# Section 3.10.7.1: a port without a listener responds to a SYN with a reset.
CONNECTION_REFUSED: Final = link_fault(
    "connection-refused",
    "fails, and new connections are refused for a while",
    f"All connections are reset, and new ones are refused for {OUTAGE_S:g} s.",
    "the server of a link restarts",
    CallFault(
        on_link=LinkEffect(resets=True, is_down=True, refuses_connections=True),
        timing=Timing.OUTAGE,
    ),
    promise=4,
)
# Section 3.8.1: the client repeats its SYN until its own timeout, which many do not set.
CONNECT_TIMEOUT: Final = link_fault(
    "connect-timeout",
    "fails, and new connections get no response for a while",
    f"All connections are reset, and new ones get no response for {LONG_OUTAGE_S:g} s.",
    "the host of a link is replaced, and the network drops the packets for it meanwhile",
    CallFault(
        on_link=LinkEffect(resets=True, is_down=True, ignores_connections=True),
        timing=Timing.OUTAGE,
    ),
    outage_s=LONG_OUTAGE_S,
    promise=3,
)
# Section 3.6: a read gets the end of the stream, and no error.
CLOSED: Final = link_fault(
    "closed",
    "has no effect, and its connection is closed in an orderly way",
    "The call has no effect, and its connection is closed without a reset.",
    "a server closes a pooled connection just as a call is sent",
    CallFault(on_link=LinkEffect(resets=True, closes=True)),
    promise=2,
)
CLOSED_AFTER: Final = link_fault(
    "closed-after",
    "is carried out, but its connection is closed in place of a response",
    "The call takes effect, but its connection is closed without a response or a reset.",
    "a server or a proxy stops before it has responded",
    CallFault(on_link=LinkEffect(loses_response=True, closes=True)),
)
# For HTTP, see also RFC 9112, section 8.
CUT_RESPONSE: Final = link_fault(
    "cut-response",
    "is carried out, but only a part of its response arrives",
    "The call takes effect, but its connection ends within the response. The body of an HTTP "
    "response is cut short by an orderly close.",
    "a server or a proxy stops while it responds",
    CallFault(on_link=LinkEffect(loses_response=True, cuts_response=True)),
)


def _slowly(seconds: float) -> CallFault:
    return CallFault(on_link=LinkEffect(slow_s=seconds))


# Section 3.7: the segments of a stream need not match the writes.
SLOW_RESPONSE: Final = replace(
    link_fault(
        "slow-response",
        "gets its response in small pieces over a while",
        f"The response comes in small pieces, over up to {SLOW_RESPONSE_S:g} s.",
        "a network is congested, or loses packets",
        _slowly(SLOW_RESPONSE_S),
    ),
    sizes=(
        applied(
            lasting(SLOW_RESPONSE_S, (0.3, *around(5))),
            lambda fault, seconds: replace(fault, call_fault=_slowly(seconds)),
        ),
    ),
)
# Section 3.5.1: one side has gone without a word, and resets its connections when it is back.
BLACK_HOLE: Final = link_fault(
    "black-hole",
    "vanishes without a response, as do all like it for a while",
    f"For {LONG_OUTAGE_S:g} s, calls have no effect and get no response. Then their "
    "connections are reset.",
    "the host of a link loses power, or the network drops its packets",
    CallFault(on_link=LinkEffect(resets=True, is_silent=True), timing=Timing.OUTAGE),
    outage_s=LONG_OUTAGE_S,
    promise=6,
)
NO_RESPONSE: Final = link_fault(
    "no-response",
    "is carried out but gets no response, as happens to all like it for a while",
    f"For {LONG_OUTAGE_S:g} s, calls take effect but get no response. Then their connections "
    "are reset.",
    "the server of a link is overloaded, or the network drops packets in one direction",
    CallFault(on_link=LinkEffect(loses_response=True, is_silent=True), timing=Timing.OUTAGE),
    outage_s=LONG_OUTAGE_S,
    promise=3,
)
DEAD_CONNECTION: Final = replace(
    link_fault(
        "dead-connection",
        "never gets a response, although new connections work",
        "The call's connection stays open and silent for good, so the service needs a timeout "
        "below `--patience`. It runs only if `--only` names it.",
        "a firewall or a NAT forgets a connection",
        CallFault(on_link=LinkEffect(resets=True, is_silent=True)),
    ),
    # A correct timeout may be longer than any wait of ours.
    planned=lambda _: False,
)
# If the service stops at the record, the end of the fault stands for somebody who repairs it.
POISON_RECORD: Final = link_fault(
    "poison-record",
    "is rejected, as is every call for its record until a repair after a while",
    f"The calls that contain one record's `{{{{id}}}}` always fail, over plain HTTP/1 with the "
    "status 422. The service may set that record aside, or stop at it. The cause is removed "
    f"after {LONG_OUTAGE_S:g} s.",
    "a well-formed record breaks a rule of the database or the API",
    CallFault(
        on_link=LinkEffect(resets=True),
        on_http=LinkEffect(status=422),
        timing=Timing.OUTAGE,
        spread=Spread.RECORD,
    ),
    outage_s=LONG_OUTAGE_S,
    promise=12,
)


async def _close_idle(context: Context) -> None:
    await context.reach()
    context.close_idle_links()
    await context.sleep(NOTICE_S)
    await context.release()


# RFC 9112, section 9.5. Databases do the same, as MySQL does after wait_timeout.
IDLE_CLOSE: Final = Fault(
    name="idle-close",
    clause="the servers of all links close their idle connections",
    manual="The servers of all links close their idle connections.",
    in_production="a pooled connection is idle for longer than its server or a proxy allows",
    at=(Site.IDLE,),
    phases=(Phase.WORKING,),
    needs=(
        Need(
            "the service has no link",
            lambda _, profile: any(isinstance(callee, Link) for _, callee in profile.calls),
        ),
    ),
    singles_out=True,
    action=_close_idle,
    evidence=(proof("the service kept no connection to a link open", IdleConnectionsClosed),),
    promise=3,
)
