"""Compares our scripts with a recording of Apache Kafka's tools, and the recording with the tools.

To record anew: KBROKER_RECORD=1 pytest tests/interop/scripts/test_like_kafka.py -m full
"""

import os
import re
from pathlib import Path

import pytest

from kbroker.common.releases.release import DEFAULT
from kbroker.compat import apache
from kbroker.compat.brokers import Kbroker

from .running import run_script
from .scenarios import SCENARIOS, WITHOUT_BROKER
from .transcript import Transcript, run_kafkas

RECORDINGS = Path(__file__).parent / "recordings"
SETTINGS = {
    "node.id": "1",
    "group.initial.rebalance.delay.ms": "0",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
# Commands that fail, after which Kafka's tools exit with 0 and ours with 1.
FAILED = re.compile(
    r"""^(\$\ kafka-(?:
        (?:consumer-groups|delete-records)\ (?!.*(?:--describe|offsets\ --group\ missing)).*\n
            (?:\|.*\n)*\|(?:.*\t)?[Ee]rror:\ .*\n
        |consumer-groups\ .*--reset-offsets\ .*--topic\ missing\ .*\n
        |console-producer\ \$B\ --topic\ small\ .*\n
        |\S+\ .*--command-config\ \$D/short\ .*\n
    )(?:\|.*\n)*)exit\ 0$""",
    re.MULTILINE | re.VERBOSE,
)

pytestmark = pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda each: each.__name__)


def transcript_of(scenario, run, folder):
    transcript = Transcript(run, folder)
    if scenario in WITHOUT_BROKER:
        scenario(transcript)
        return transcript.text
    broker = Kbroker(folder / "broker", SETTINGS, release=DEFAULT)
    broker.start()
    try:
        transcript.bootstrap = broker.bootstrap
        scenario(transcript)
    finally:
        broker.kill()
    return transcript.text


def test_our_scripts_match_the_recording(scenario, tmp_path):
    recorded = (RECORDINGS / f"{scenario.__name__}.txt").read_bytes().decode()
    assert transcript_of(scenario, run_script, tmp_path) == FAILED.sub(r"\1exit 1", recorded)


@pytest.mark.full
@pytest.mark.java
def test_apache_kafkas_tools_match_the_recording(scenario, tmp_path):
    if apache.chosen() is not DEFAULT:
        pytest.skip(f"the recording is of Apache Kafka {DEFAULT.name}")
    path = RECORDINGS / f"{scenario.__name__}.txt"
    text = transcript_of(scenario, run_kafkas, tmp_path)
    if os.environ.get("KBROKER_RECORD"):
        path.write_bytes(text.encode())
    assert text == path.read_bytes().decode()
