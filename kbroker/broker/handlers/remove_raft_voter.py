"""RemoveRaftVoter (key 81), v0 (KIP-853): removes a voter from the metadata quorum.

Answered in `controller/voter_changes.py`.
"""

from kbroker.broker.requests.forward import forward

handle = forward
