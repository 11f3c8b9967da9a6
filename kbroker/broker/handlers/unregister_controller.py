"""UnregisterController (key 94), v0 (KAFKA-20395): removes a controller's registration.

Decided in `controller/state/controllers.py`.
"""

from __future__ import annotations

from kbroker.broker.requests.forward import forward

handle = forward
