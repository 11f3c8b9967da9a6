"""The registry of a hub, as the commands, the fixtures and the drills all serve it."""

import secrets
from typing import TYPE_CHECKING

from kbroker.local.secure.registry import chosen_login, generated_login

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

    def secure(self, url: str, broker_key: str) -> str:
        """Take the generated login unless there is one, and return `url` with what was taken."""
        return self._take(url, generated_login(broker_key))

    def restrict(self, url: str) -> str:
        """Do the same with a random login, for a broker with the user's own logins or ACLs."""
        return self._take(url, None if chosen_login() else f"registry:{secrets.token_hex(16)}")

    def _take(self, url: str, login: str | None) -> str:
        if self.login is not None or login is None:
            return url
        self.login = login.encode()
        return url.replace("//", f"//{login}@", 1)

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
