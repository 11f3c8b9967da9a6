"""HTTP services beside a broker, on Hypercorn and Starlette (the extra `web`).

`server.py` serves any ASGI application, and `guards.py` protects it. Each other module is one
application. This module itself imports neither library.
"""

from __future__ import annotations

from importlib.util import find_spec

from kbroker.local.inputs import UserError


def require_extra(option: str) -> None:
    """Raise UserError, which names `option`, unless the extra `web` is installed."""
    if find_spec("hypercorn") is None or find_spec("starlette") is None:
        raise UserError(f"{option} needs the extra web. Install it: pip install 'kbroker[web]'.")
