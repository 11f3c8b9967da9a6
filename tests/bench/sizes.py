"""The amount of work in a benchmark run."""

from dataclasses import dataclass

HEADLINE_ROUNDS = 5  # the README repeats these figures
UNSYNCED_TIMES = 3  # the size of a synced run, because it is over much sooner
REPLICATED_JIT_SHARE_MAX = 0.05  # of a warm cluster's CPU time


@dataclass(frozen=True, slots=True, kw_only=True)
class Sizes:
    """The amount of work in one round."""

    gb: int = 1_000_000_000  # value bytes of "a GB"
    small_bytes: int = 250_000_000  # of records of 100 bytes, a run
    single_first: int = 1_000
    single_warm_up: int = 20_000
    single_measured: int = 20_000
    partitions: int = 1
    probes: int = 2_000  # appends and fetches that give one point of a growth
    log_bytes: int = 10_000_000_000  # how large the growing log gets
    many_partitions: int = 10_000
    connections: int = 5_000
    topics: int = 1_000
    members: int = 1_000
    member_partitions: int = 1_000
    cold_bytes: int = 2_000_000_000
    exchanges_ms: int = 1_000  # of a round of small requests
    pairs: int = 50  # of short turns, in which a broker with a feature meets one without
    transactions_first: int = 500
    transactions: int = 3_000  # measured, after as many to warm up
    keys: int = 100_000  # of a compacted log
    keyed_records: int = 600_000
    read_records: int = 1_000_000  # by kcat and by our own tools
    command_records: int = 500_000
    fixture_records: int = 50_000
    moving_pairs: int = 5
    schema_records: int = 20_000
    schema_versions: int = 1_000  # of a large subject
    schema_pairs: int = 5
    codec_small_records: int = 10_000  # for one library and codec
    codec_large_records: int = 100
    codec_warm_ups: int = 3  # passes of the first library
    codec_candidates: int = 3  # for the worst cell
    codec_repeats: int = 5  # of each candidate
    searches: int = 300  # by time
    deleted_acls: int = 3_000
    described_groups: int = 2_000
    expanded_records: int = 110
    expanded_headers: int = 10_000_000
    rolled_partitions: int = 500
    wide_topics: int = 500
    wide_partitions: int = 1_000
    wide_keys: int = 1_000_000
    wide_batches: int = 100_000
    wide_warm_ups: int = 3
    wide_pairs: int = HEADLINE_ROUNDS
    first_starts: int = 5  # of each library
    further_starts: int = 200
    spring_starts: int = 7  # after its first
    failovers: int = 24
    synced_bytes: int = 10_000_000  # of a run
    synced_records: int = 1_000  # one at a time
    synced_warm_ups_max: int = 8  # for each topic
    pipelined: int = 8_000  # single records or commits of a run
    pipelined_ms_max: int = 1_000  # of a run on the real disk
    slow_run_ms: int = 1_500  # on the slow disk
    slow_rounds: int = 3
    slow_partitions: int = 100
    replicated_bytes: int = 100_000_000  # of a run
    replicated_warm_ups: int = 21  # at least, for Apache Kafka, which gets faster for 2 GB
    replicated_warm_ups_max: int = 30  # for each topic


QUICK = Sizes(
    gb=50_000_000,
    small_bytes=20_000_000,
    single_warm_up=2_000,
    single_measured=2_000,
    probes=200,
    log_bytes=300_000_000,
    many_partitions=500,
    connections=200,
    topics=50,
    members=100,
    member_partitions=100,
    cold_bytes=100_000_000,
    exchanges_ms=100,
    pairs=3,
    transactions_first=50,
    transactions=200,
    keys=1_000,
    keyed_records=20_000,
    read_records=20_000,
    command_records=2_000,
    fixture_records=1_000,
    moving_pairs=1,
    codec_small_records=500,
    codec_large_records=5,
    codec_warm_ups=0,
    codec_candidates=1,
    schema_records=200,
    schema_versions=20,
    schema_pairs=1,
    codec_repeats=2,
    searches=10,
    deleted_acls=100,
    described_groups=100,
    expanded_records=2,
    expanded_headers=100_000,
    rolled_partitions=20,
    wide_topics=20,
    wide_partitions=50,
    wide_keys=20_000,
    wide_batches=2_000,
    wide_warm_ups=0,
    wide_pairs=1,
    first_starts=1,
    further_starts=3,
    spring_starts=1,
    failovers=4,
    synced_bytes=1_000_000,
    synced_records=20,
    synced_warm_ups_max=3,
    pipelined=200,
    slow_run_ms=300,
    slow_rounds=1,
    slow_partitions=10,
    replicated_bytes=2_000_000,
    replicated_warm_ups=1,
    replicated_warm_ups_max=3,
)
