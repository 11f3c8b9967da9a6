"""The checker's rules, one per module, each of which detects one kind of client mistake.

The name of a new rule must be added to `config/parsers/allowances.py`.
"""

from typing import Final

from .aborted_records_read import AbortedRecordsRead
from .commit_before_output import CommitBeforeOutput
from .commit_goes_back import CommitGoesBack
from .commit_one_short import CommitOneShort
from .commit_past_end import CommitPastEnd
from .eviction_loop import EvictionLoop
from .foreign_commit import ForeignCommit
from .input_outside_transaction import InputOutsideTransaction
from .key_in_two_partitions import KeyInTwoPartitions
from .no_rewind_after_abort import NoRewindAfterAbort
from .offsets_outside_transaction import OffsetsOutsideTransaction
from .partition_without_owner import PartitionWithoutOwner
from .producer_per_record import ProducerPerRecord
from .producers_fence_each_other import ProducersFenceEachOther
from .record_without_schema import RecordWithoutSchema
from .reset_skips_records import ResetSkipsRecords
from .restart_loop import RestartLoop
from .retry_overtaken import RetryOvertaken
from .risky_setting import RiskySetting
from .stalled_member import StalledMember
from .stored_twice import StoredTwice
from .write_abandoned import WriteAbandoned

RULES: Final = (
    StoredTwice,
    RetryOvertaken,
    WriteAbandoned,
    KeyInTwoPartitions,
    ProducerPerRecord,
    RecordWithoutSchema,
    ForeignCommit,
    CommitGoesBack,
    CommitPastEnd,
    CommitOneShort,
    CommitBeforeOutput,
    ResetSkipsRecords,
    PartitionWithoutOwner,
    EvictionLoop,
    RestartLoop,
    StalledMember,
    AbortedRecordsRead,
    NoRewindAfterAbort,
    OffsetsOutsideTransaction,
    InputOutsideTransaction,
    ProducersFenceEachOther,
    RiskySetting,
)
