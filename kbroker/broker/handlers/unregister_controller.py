"""UnregisterController (key 94), v0 (KAFKA-20395): removes a controller's registration.

Decided in `controller/state/controllers.py`.
"""

from kbroker.broker.requests.forward import forward

handle = forward
