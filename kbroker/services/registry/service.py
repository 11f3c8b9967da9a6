"""The registry of a hub, as the commands, the fixtures and the drills all serve it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from .api.app import registry_app
from .attached import AttachedRegistry
from .login import configured_login
from .store import Store
from .validation import validates_new_schemas

if TYPE_CHECKING:
    from starlette.types import ASGIApp

    from kbroker.harness.control.hub import Hub
    from kbroker.services.web.hosts import Hosts


class RegistryService:
    def __init__(self, login: bytes | None = None) -> None:
        """Read the settings from the environment, except a given `login`. Raises UserError."""
        self.login = login or configured_login()
        self._validates = validates_new_schemas()

    def attach(self, hub: Hub, hosts: Hosts) -> ASGIApp:
        """Give the hub its registry, and return the application that serves it."""
        store = Store(hub)
        hub.registry = AttachedRegistry(store)
        return registry_app(
            store,
            hosts,
            self.login,
            validates=self._validates,
            is_strict=hub.modes.is_strict,
            # A reset replaces the history.
            on_refusal=lambda text, subject: hub.history.note_refusal(text, subject),
            on_registration=lambda subject: hub.history.note_registration(subject),
        )
