"""Limits how fast a client creates and deletes partitions (KIP-599).

Each account is a token bucket that starts full. A mutation may overdraw it. While it is overdrawn,
clients that know THROTTLING_QUOTA_EXCEEDED get that error, and older ones only a throttle time.
Source: ControllerMutationQuotaManager, TokenBucket.
"""

from typing import TYPE_CHECKING

from kbroker.controller.quota_entities import (
    ACCOUNTS_MAX,
    CONTROLLER_MUTATION_RATE,
    THROTTLE_MS_MAX,
    Quota,
    find_quota,
)
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from kbroker.controller.context import DecisionContext


class MutationQuota:
    """The quota of one request's client. `throttle_ms` is for its response."""

    def __init__(self, context: DecisionContext, refuses_since: int) -> None:
        """Look up the quota. `refuses_since` is the first version of the API with the error."""
        self.throttle_ms = 0
        self._context = context
        self._quota: Quota | None = None
        self._refuses = False
        caller, kept = context.caller, context.image.kept
        if caller is not None and kept.quotas:
            self._quota = find_quota(
                kept, CONTROLLER_MUTATION_RATE, caller.principal, caller.client_id
            )
            self._refuses = caller.version is None or caller.version >= refuses_since

    def charge(self, partitions: int) -> None:
        """Charge a mutation. Raises RequestError THROTTLING_QUOTA_EXCEEDED if it must wait."""
        if self._quota is None:
            return
        limit, account = self._quota
        buckets, now_ms = self._context.mutation_buckets, self._context.now_ms
        burst = limit * self._context.settings.mutation_burst_s
        tokens, updated_ms = buckets.pop(account, (burst, now_ms))
        tokens = min(burst, tokens + limit * (now_ms - updated_ms) / 1000)
        is_refused = self._refuses and tokens < 0
        if not is_refused:
            tokens -= partitions
        if len(buckets) >= ACCOUNTS_MAX:
            del buckets[next(iter(buckets))]
        buckets[account] = (tokens, now_ms)
        if tokens < 0 and (is_refused or not self._refuses):
            self.throttle_ms = round(min(-tokens / limit * 1000, THROTTLE_MS_MAX))
        if is_refused:
            raise RequestError(ErrorCode.THROTTLING_QUOTA_EXCEEDED, "")  # Kafka sends no message
