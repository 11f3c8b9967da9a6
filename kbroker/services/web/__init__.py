"""HTTP services beside a broker, on Hypercorn and Starlette (the extra `web`).

`server.py` serves any ASGI application, and `guards.py` protects it. Each other module is one
application. This module itself imports neither library.
"""

from kbroker.common.extras import why_missing
from kbroker.common.inputs import UserError

CONSOLE_URL_VARIABLE = "KBROKER_CONSOLE_URL"
CONSOLE_TOKEN_VARIABLE = "KBROKER_CONSOLE_TOKEN"
METRICS_URL_VARIABLE = "KBROKER_METRICS_URL"


def require_extra(option: str, *modules: str) -> None:
    """Raise UserError, which names `option`, unless the extra `web` and `modules` are installed."""
    if (sentence := why_missing(option, "web", "hypercorn", "starlette", *modules)) is not None:
        raise UserError(sentence)
