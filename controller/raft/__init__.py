"""KRaft's consensus as a state machine: events in, effects out (KIP-500, KIP-595, KIP-996).

Imports point down, and .ci/imports.toml has the order:

- `node` and `peers` pass each event to a rule. A single voter loads `peers` only when it is
  contacted.
- The rules decide, and keep no state. `leader_rules`, `follower_rules` and `candidate_rules` are
  those of a role, and `transitions` changes the role without an election. `outbound_requests` sends
  requests, and the modules named `*_handlers` take requests and responses.
- The state is the role (`role_state`), the voters (`voter_view`), the log (`log_state`), the delays
  (`timeouts`), and what lasts as long as a role (`leader_state`, `inflight_requests`, `purgatory`).
- The other modules count majorities (`quorum`), or define values such as the events and effects.
"""
