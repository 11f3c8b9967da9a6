"""A dispatcher that serves only Metadata, and counts the calls of its handler."""

from dataclasses import replace

from kbroker.broker.access_rules.call import guarded
from kbroker.broker.apis import APIS
from kbroker.broker.requests.api import Handler
from kbroker.broker.server.dispatch import Dispatcher
from kbroker.common.security.principal import Principal
from kbroker.config.parsers.authorizer import AuthorizerSettings
from kbroker.security.authorization.authorizer import Authorizer
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from tests.kbroker.broker.broker_parts import connection, new_services
from tests.kbroker.broker.cluster_image import ClusterImage

from .harness import framed

(METADATA,) = (api for api in APIS if api.key == ApiKey.METADATA)

CLIENTS = [
    connection(),
    replace(connection(), listener="OTHER"),
    replace(connection(), advertised=("elsewhere", 1)),
    replace(connection(), principal=Principal.parse("User:alice")),
]


class Broker:
    def __init__(self, cluster, has_authorizer=False):
        services = new_services(image=cluster.image)
        self.handled = 0
        api = replace(METADATA, load=lambda: Handler(self.handle, METADATA.refuse))
        if has_authorizer:
            open_by_default = AuthorizerSettings(frozenset(), allows_without_acl=True)
            services.authorizer = Authorizer(cluster.image, open_by_default, lambda: True)
            api = guarded(api, services.authorizer)
        self.dispatcher = Dispatcher([api], 1 << 20, services, enforces_quotas=True)

    def handle(self, request, ctx):
        self.handled += 1
        return METADATA.handle(request, ctx)

    def ask(self, names, version=12, client=CLIENTS[0], correlation_id=1):
        request = MetadataRequest(
            topics=[MetadataRequestTopic(name=name) for name in names] or (None if version else []),
            allow_auto_topic_creation=version < 4,
            include_topic_authorized_operations=version >= 8,
        )
        frame = memoryview(framed(request, version, correlation_id))[4:]
        return self.dispatcher.dispatch(frame, client)


def three_brokers():
    cluster = ClusterImage()
    for node_id in (1, 2, 3):
        cluster.add_broker(node_id)
    cluster.add_topic("a", 2, replicas=(1, 2, 3))
    return cluster
