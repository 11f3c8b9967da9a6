"""Puts the authorizer, if one is configured, in front of the handlers of an API table."""

from typing import TYPE_CHECKING

from kbroker.config.parsers.authorizer import authorizer_settings
from kbroker.controller.features import CIDR_HOSTS_SINCE

if TYPE_CHECKING:
    from kbroker.broker.requests.api import Api
    from kbroker.config import BrokerConfig
    from kbroker.controller.controller import Controller
    from kbroker.security.authorization.authorizer import Authorizer


def with_authorizer(
    apis: tuple[Api, ...], config: BrokerConfig, controller: Controller
) -> tuple[tuple[Api, ...], Authorizer | None]:
    """Return the API table with authorization added, and the authorizer.

    Without a configured authorizer, returns the table unchanged and None.
    """
    settings = authorizer_settings(config)
    if settings is None:
        return apis, None
    from kbroker.broker.access_rules.call import guarded
    from kbroker.security.authorization.authorizer import Authorizer

    settings = settings._replace(
        has_ranges=CIDR_HOSTS_SINCE in config.release.metadata_level_names,
        denies_to_ranges=config.release.behaviour.denies_to_ranges,
    )
    authorizer = Authorizer(
        controller.image, settings, lambda: controller.has_loaded or not settings.waits_for_acls
    )
    return tuple(guarded(api, authorizer) for api in apis), authorizer
