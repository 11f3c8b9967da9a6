"""Shapes of @EmbeddedKafka, most of them like those of public projects.

PORT1 to PORT4 stand for free ports. Spring Boot 3.5 runs a broker with ZooKeeper, unless `kraft` is
set, and Spring Boot 4 one with KRaft. A shape names the releases on which Spring's broker takes it.
"""

from typing import NamedTuple

BOOT_3, BOOT_4 = "3.5.16", "4.2.1"


class Shape(NamedTuple):
    attributes: str = ""
    properties: tuple[str, ...] = ()
    boots: tuple[str, ...] = (BOOT_3, BOOT_4)
    ports: str = ""  # where clients must find the broker, on Spring Boot 3
    only_for_spring: str = ""  # attributes that java.md says to delete
    client: tuple[str, ...] = ()
    uses_transactions: bool = False
    has_context: bool = True
    address_property: str = "spring.kafka.bootstrap-servers"


def on_3(attributes="", *properties, **more):
    return Shape(attributes, properties, (BOOT_3,), **more)


def on_4(attributes="", *properties, **more):
    return Shape(attributes, properties, (BOOT_4,), **more)


def on_both(attributes="", *properties, **more):
    return Shape(attributes, properties, **more)


ORDERS = 'topics = "orders"'
FIXED = "listeners=PLAINTEXT://localhost:PORT1"
EXTERNAL = "listeners=EXTERNAL://localhost:0,CONTROLLER://localhost:0"
PROTOCOLS = "listener.security.protocol.map=EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT"
NAMES = ("controller.listener.names=CONTROLLER", "inter.broker.listener.name=EXTERNAL")
ONE_REPLICA = ("transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1")
LOGIN = (
    "org.apache.kafka.common.security.plain.PlainLoginModule required "
    'username="app" password="secret"'
)
SASL = (
    "listener.security.protocol.map=EXTERNAL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "sasl.enabled.mechanisms=PLAIN",
    "sasl.mechanism.inter.broker.protocol=PLAIN",
    f'listener.name.external.plain.sasl.jaas.config={LOGIN} user_app="secret";',
)
SASL_CLIENT = (
    *("security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN"),
    f"sasl.jaas.config={LOGIN};",
)
# For the JVM. Without `sasl.jaas.config`, brokers and clients find their logins in this file.
SYSTEM_PROPERTIES = (
    "-Djava.security.auth.login.config=src/test/resources/jaas.conf",
    "-Dapp.password=secret",
)

SHAPES = {
    "NoAttributes": on_both(),
    "TopicsFromPlaceholders": on_both('partitions = 3, topics = {"${topic}", "${other:paid}"}'),
    "NoContext": on_both(f"{ORDERS}, controlledShutdown = true", has_context=False),
    "OwnAddressProperty": on_both(
        'bootstrapServersProperty = "billing.kafka"', address_property="billing.kafka"
    ),
    "Kraft": on_3(ORDERS, only_for_spring="kraft = true"),
    "Port": on_both(f"{ORDERS}, ports = PORT1", ports="PORT1"),
    "ListenerAndOldPortKey": on_3("partitions = 1", FIXED, "port=PORT1", ports="PORT1"),
    "ListenerOnAFreePort": on_3(ORDERS, "listeners=PLAINTEXT://localhost:0", "port=0"),
    "ListenerFromAPlaceholder": on_3("", "listeners = PLAINTEXT://${address}", ports="PORT1"),
    "ListenerAndPort": on_3(f"{ORDERS}, ports = PORT1", FIXED, ports="PORT1"),
    "AdvertisedListenerAndPort": on_3(
        "ports = PORT1", "advertised.listeners=PLAINTEXT://localhost:PORT1", ports="PORT1"
    ),
    "TwoListeners": on_3(
        ORDERS,
        "listeners=REMOTE://localhost:PORT2,PLAINTEXT://localhost:PORT1",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,REMOTE:PLAINTEXT",
        ports="PORT1",
    ),
    "ControllerListener": on_4(ORDERS, EXTERNAL, PROTOCOLS, *NAMES, uses_transactions=True),
    "ControllerListenerAlone": on_4("", EXTERNAL, "offsets.topic.num.partitions=1"),
    "ControllerListenerAndPort": on_4("ports = PORT1", EXTERNAL, PROTOCOLS),
    "ListenerNamesAlone": on_4("", PROTOCOLS, *NAMES),
    "Sasl": on_4("", EXTERNAL, *NAMES, *SASL, client=SASL_CLIENT),
    "SaslWithoutListeners": on_4("", *SASL, client=SASL_CLIENT),
    "JaasFileWithTheListenersSection": on_4("", *SASL[:3], client=SASL_CLIENT),
    "JaasFileWithTheServersSection": on_3(
        "",
        "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
        "inter.broker.listener.name=PLAINTEXT",
        *SASL[1:3],
        client=SASL_CLIENT[:2],
    ),
    "LogDir": on_both(ORDERS, "log.dir=target/embedded"),
    "TheSameLogDirAndAPort": on_both("ports = PORT1", "log.dir=target/embedded", ports="PORT1"),
    "LogDirs": on_both(ORDERS, "log.dirs=target/embedded"),
    "RandomLogDir": on_both("", "log.dir=target/kafka/${random.uuid}/"),
    "LogDirWithoutItsPlaceholder": on_both("", "log.dir=target/${not.set}"),
    "Transactions": on_both(ORDERS, *ONE_REPLICA, uses_transactions=True),
    "TransactionsByDefault": on_4("", "transaction.max.timeout.ms=3600000", uses_transactions=True),
    "NoAutomaticTopics": on_both(
        ORDERS, "auto.create.topics.enable=${create:false}", "delete.topic.enable=true"
    ),
    "SmallSegments": on_both(
        "",
        *("log.segment.bytes=10485760", "log.index.size.max.bytes=1048576"),
        *("offsets.topic.num.partitions=3", "group.initial.rebalance.delay.ms=10"),
    ),
    "UnknownKeys": on_both(
        "", "bootstrapServersProperty=spring.kafka.bootstrap-servers", "auto.create.topics=false"
    ),
    "OldAuthorizer": on_3(
        "",
        "authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
        "super.users=User:ANONYMOUS",
    ),
    "FileAndLines": on_both(
        'brokerPropertiesLocation = "classpath:/${file:broker}.properties"',
        "message.max.bytes=3000000",
    ),
    "FileOfAServer": on_4(f'{ORDERS}, brokerPropertiesLocation = "classpath:server.properties"'),
    "FileOfTheApplication": on_both('brokerPropertiesLocation = "classpath:service.properties"'),
    "YamlFile": on_both('brokerPropertiesLocation = "classpath:service.yml"'),
    "Cluster": on_both(f"count = 3, partitions = 3, {ORDERS}", uses_transactions=True),
    "ClusterOnGivenPorts": on_3(
        f"count = 4, ports = {{PORT1, PORT2, PORT3, PORT4}}, {ORDERS}",
        ports="PORT1,PORT2,PORT3,PORT4",
    ),
    "ClusterWithLogDir": on_both("count = 2", "log.dir=target/embedded"),
    "ClusterWithListeners": on_4(f"count = 2, {ORDERS}", EXTERNAL, PROTOCOLS, *NAMES),
    "ClusterWithSasl": on_4("count = 2", EXTERNAL, *SASL, client=SASL_CLIENT),
}
