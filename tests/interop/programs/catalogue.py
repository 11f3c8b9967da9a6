"""All programs by name, and the drill of one."""

from kbroker.harness.check.libraries.known_bugs import KNOWN_BUGS
from tests.interop.drills import services
from tests.interop.runner import drill

from . import jvm, libraries

PROGRAMS = {
    "spring-kafka": services.spring_kafka,
    "kafka-streams": services.kafka_streams,
    "kafkajs": services.kafkajs,
    "franz-go": services.franz_go,
    "confluent-kafka": services.confluent_kafka,
    "kafka-python": services.kafka_python,
    **libraries.PROGRAMS,
    **jvm.PROGRAMS,
}
PATIENCE_S = 15  # a hang is awaited in full, and the default is a minute

# test_jvm.py has the others that are tested, since it also checks each framework's advice.
TESTED = [each for each in KNOWN_BUGS if each.test and each.program not in jvm.PROGRAMS]
# A program that has a fix, the scenario that shows its bug, and the rule of the finding.
FINDINGS = [(e.program, e.scenarios[0], e.harms[0]) for e in TESTED if e.test == "fix"]


def drill_program(name, **keys):
    """Drill a program, with further keys of its options file, and return the report."""
    return drill(services.with_orders(PROGRAMS[name]), **keys).report
