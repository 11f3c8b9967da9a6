"""Changes of the cluster's own metadata: features, quotas, users and ACLs."""

from typing import TYPE_CHECKING

from kbroker.client.admin import acls, cluster_state, quotas, users
from kbroker.common.security.acl import Acl, AclOperation, AclResource, PatternType, Permission
from kbroker.wire.messages import alter_user_scram_credentials as scram
from kbroker.wire.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from kbroker.wire.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest
from tests.sim.faults.features import AUTHORIZER

from .facts import Fact, demand_of_any

if TYPE_CHECKING:
    from kbroker.client.cluster import Cluster
    from tests.sim.clients.common import Context

USER = "operated"
FEATURE = "transaction.version"
UPGRADE, DOWNGRADE = 1, 2
SCRAM_SHA_256 = 1
QUOTA, ENTITY = "producer_byte_rate", {"user": USER}
ACL = Acl(
    *(AclResource.TOPIC, "operated", PatternType.LITERAL, f"User:{USER}", "*"),
    *(AclOperation.READ, Permission.ALLOW),
)
ACL_FILTER = DeleteAclsFilter(
    resource_type_filter=ACL.resource_type,
    resource_name_filter=None,
    pattern_type_filter=ACL.pattern_type,
    principal_filter=ACL.principal,
    host_filter=None,
    operation=ACL.operation,
    permission_type=ACL.permission_type,
)


class Settings:
    """The metadata that belong to no topic. In the end, every broker must report them."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._rng = context.cluster.world.rng("operator's settings")
        model = context.model
        self._level = Fact(model, FEATURE, 2 if FEATURE in context.release.features else None)
        self._quota = Fact(model, f"the quota of {USER}", None)
        self._iterations = Fact(model, f"the credential of {USER}", None)
        self._has_acl = Fact(model, f"the existence of the ACL of {USER}", False)
        self.facts = (self._level, self._quota, self._iterations, self._has_acl)
        self.actions = {"changes a quota": self._change_quota, "changes a user": self._change_user}
        if FEATURE in context.release.features:
            self.actions["changes a feature"] = self._change_feature
        if AUTHORIZER in context.features:
            self.actions["changes an ACL"] = self._change_acl

    async def _change_feature(self) -> None:
        level, how = (1, DOWNGRADE) if self._level.acknowledged == 2 else (2, UPGRADE)
        update = FeatureUpdateKey(feature=FEATURE, max_version_level=level, upgrade_type=how)
        request = UpdateFeaturesRequest(timeout_ms=5000, feature_updates=[update])
        await self._level.change(level, request, demand_of_any(self._context, request))

    async def _change_quota(self) -> None:
        rate = self._rng.choice((None, float(self._rng.randint(1, 1 << 20))))
        request = quotas.alteration_request(ENTITY, {QUOTA: rate})
        await self._quota.change(rate, request, demand_of_any(self._context, request))

    async def _change_user(self) -> None:
        iterations = self._rng.choice((None, self._rng.randint(4096, 8192)))
        request = scram.AlterUserScramCredentialsRequest()
        if iterations is None:
            request.deletions = [scram.ScramCredentialDeletion(name=USER, mechanism=SCRAM_SHA_256)]
        else:
            credential = scram.ScramCredentialUpsertion(
                name=USER,
                mechanism=SCRAM_SHA_256,
                iterations=iterations,
                salt=b"salt",
                salted_password=bytes(32),
            )
            request.upsertions = [credential]
        await self._iterations.change(iterations, request, demand_of_any(self._context, request))

    async def _change_acl(self) -> None:
        has_acl = not self._has_acl.acknowledged
        request = (
            acls.creation_request([ACL]) if has_acl else DeleteAclsRequest(filters=[ACL_FILTER])
        )
        await self._has_acl.change(has_acl, request, demand_of_any(self._context, request))

    async def contradiction(self, client: Cluster) -> str:
        """Describe what the client's broker says wrongly, or return "". Raises ClientError."""
        features = cluster_state.features(await cluster_state.api_versions(client))
        rates = [values[QUOTA] for _, values in await quotas.list_quotas(client, ENTITY)]
        iterations = [each.iterations for each in await users.list_credentials(client)]
        has_acl = AUTHORIZER in self._context.features and await acls.list_acls(client, ACL_FILTER)
        return (
            self._level.contradiction({each.name: each.level for each in features}.get(FEATURE))
            or self._quota.contradiction(next(iter(rates), None))
            or self._iterations.contradiction(next(iter(iterations), None))
            or self._has_acl.contradiction(bool(has_acl))
        )
