"""The faults of passwords, tokens and certificates that stop working for a while.

Kafka checks them only when a connection is opened, or a login is renewed. timers.py has the renewal
that succeeds.
"""

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.fault import (
    AFTER_FATAL,
    MAY_STOP,
    OUTAGE_S,
    Does,
    Fault,
    Need,
    performed,
)
from kbroker.drills.faults.moments import Phase, Site

from . import calls
from .changes import WAS_MET, is_alone, reach_request
from .timers import EXPIRED_LOGIN, LOGIN_S

if TYPE_CHECKING:
    from kbroker.drills.faults.context import Context

_REFUSE_LOGINS: Final = "faults.refuse_logins"
_REPLACE_CERTIFICATE: Final = "faults.untrusted_certificate"


async def _outlast(context: Context, rules: list[int]) -> None:
    """Keep the fault rules for the outage's duration, counted from when `rules[0]` fires."""
    await context.feed.write(0.5)
    if await context.brokers.wait_hit(rules[0]):
        await context.feed.write()
        await context.sleep(context.size(calls.OUTAGE))
    for each in reversed(rules):
        await context.brokers.perform("faults.remove", rule=each)
    context.remark("the cause was removed")


async def _lock_out(operation: str, what: str, context: Context) -> None:
    """Run `operation` to make new connections fail for a while, and force a reconnect.

    Only connections that carry the targeted API are broken, so the rest of the service keeps
    working.
    """
    request = await reach_request(context)
    perform, api = context.brokers.perform, request.api
    rules = [await perform(operation), await perform("faults.add", api=api, disconnect="before")]
    context.remark(f"{what}, and the connections of {api} requests broke")
    await context.release()
    await _outlast(context, [each["id"] for each in rules])


# SaslServerAuthenticator sends SASL_AUTHENTICATION_FAILED for a wrong or removed password, and for
# a delegation token or an OAuth token that has expired. Java's clients do not retry it.
REFUSED_LOGIN: Final = Fault(
    name="refused-login",
    clause="its connection breaks, and logins are refused for a while",
    manual=f"With SASL, the connections of such calls break, and for {OUTAGE_S:g} s each login "
    "fails as with a wrong password or an expired token.",
    in_production="a password is rotated or a token expires, before the service has the new one",
    at=(Site.FETCH, Site.WRITE, Site.COMMIT),
    phases=(Phase.WORKING,),
    goes_with=is_alone,
    needs=EXPIRED_LOGIN.needs,
    action=partial(_lock_out, _REFUSE_LOGINS, "logins began to fail"),
    sizes=(calls.OUTAGE,),
    does=Does.FAIL_WRITES_FOR_GOOD,
    evidence=(performed("no login was refused", _REFUSE_LOGINS), WAS_MET),
    exemptions=AFTER_FATAL,
    promise=8,
)


async def _refuse_renewal(context: Context) -> None:
    await context.reach()
    rule = await context.brokers.perform(_REFUSE_LOGINS)
    context.remark("logins began to fail")
    await context.sleep(LOGIN_S)
    await _outlast(context, [rule["id"]])


# KIP-368: a session ends with its token, and the client then logs in again on its connection.
REFUSED_RENEWAL: Final = replace(
    REFUSED_LOGIN,
    name="refused-renewal",
    clause="its logins expire, and cannot be renewed for a while",
    past=EXPIRED_LOGIN.past,
    manual=f"With SASL, each login lasts {LOGIN_S:g} s. Then for {OUTAGE_S:g} s, none can be "
    "renewed.",
    in_production="a token expires while its identity provider is down, or a password is rotated",
    at=(Site.IDLE,),
    broker_settings=EXPIRED_LOGIN.broker_settings,
    action=_refuse_renewal,
    promise=4,
)
# SslTransportLayer raises SslAuthenticationException for each failed handshake, so a certificate
# that has expired or names another host is the same to a client.
UNTRUSTED_CERTIFICATE: Final = replace(
    REFUSED_LOGIN,
    name="untrusted-certificate",
    clause="its connection breaks, and the brokers have an untrusted certificate for a while",
    manual=f"With TLS, the connections of such calls break, and for {OUTAGE_S:g} s the brokers "
    "have the certificate of an unknown authority.",
    in_production="a broker's certificate expires, or is rotated before clients trust its issuer",
    needs=(Need("the brokers have no TLS: add --secure", lambda _, profile: profile.uses_tls),),
    action=partial(_lock_out, _REPLACE_CERTIFICATE, "the brokers got an untrusted certificate"),
    evidence=(performed("no certificate was replaced", _REPLACE_CERTIFICATE), WAS_MET),
    # An operator's mistake causes it, but does not excuse the commit of work that has failed.
    exemptions=MAY_STOP,
    promise=3,
)
