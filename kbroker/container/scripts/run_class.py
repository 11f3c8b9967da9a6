"""`kafka-run-class`: runs the script that stands for a Java class of Kafka's tools."""

import os
import sys
from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError

from .main import script_module

if TYPE_CHECKING:
    from collections.abc import Sequence

# Without their packages, between which Kafka has moved most of them.
_SCRIPTS_BY_CLASS = {
    "AclCommand": "kafka-acls",
    "BrokerApiVersionsCommand": "kafka-broker-api-versions",
    "ClusterTool": "kafka-cluster",
    "ConfigCommand": "kafka-configs",
    "ConsoleConsumer": "kafka-console-consumer",
    "ConsoleProducer": "kafka-console-producer",
    "ConsumerGroupCommand": "kafka-consumer-groups",
    "DeleteRecordsCommand": "kafka-delete-records",
    "DumpLogSegments": "kafka-dump-log",
    "FeatureCommand": "kafka-features",
    "GetOffsetShell": "kafka-get-offsets",
    "JmxTool": "kafka-jmx",
    "LogDirsCommand": "kafka-log-dirs",
    "MetadataQuorumCommand": "kafka-metadata-quorum",
    "StorageTool": "kafka-storage",
    "TopicCommand": "kafka-topics",
}


def run(words: Sequence[str]) -> int:
    while words and words[0] in ("-name", "-loggc"):  # these only concern the JVM's log files
        words = words[2 if words[0] == "-name" else 1 :]
    if not words or words[0].startswith("-"):
        raise UserError("USAGE: kafka-run-class [-name servicename] [-loggc] classname [opts]")
    name, *options = words
    if name == "kafka.Kafka":
        start = ("-I", "-m", "kbroker.container.start", "serve")
        os.execv(sys.executable, [sys.executable, *start, *options])
    script = _SCRIPTS_BY_CLASS.get(name.rpartition(".")[2])
    if script is None or not name.startswith(("kafka.", "org.apache.kafka.tools.")):
        raise UserError(
            f"{name} is not included in kbroker's image, which has no Java. Run it from Apache "
            "Kafka's image or distribution, with this broker's address."
        )
    status: int = script_module(script).run(options)
    return status
