package io.kbroker.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.core.annotation.AliasFor;
import org.springframework.test.context.aot.DisabledInAotMode;

/**
 * Replaces {@code @EmbeddedKafka}: starts a broker with the test's application context, and stops it with the context.
 *
 * <p>The context gets the bootstrap properties, a {@link io.kbroker.KBroker} bean and, if spring-kafka-test is on the
 * class path, an {@code EmbeddedKafkaBroker} bean. The topics, the broker properties, their location, the seed and the
 * release may contain placeholders.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
@DisabledInAotMode
@ExtendWith(EmbeddedKBrokerExtension.class)
public @interface EmbeddedKBroker {
    /** The same as {@link #count}. */
    @AliasFor("count")
    int value() default 1;

    /** The number of nodes. */
    @AliasFor("value")
    int count() default 1;

    /** The topics, each as NAME or NAME:PARTITIONS[:KEY=VALUE,...]. */
    String[] topics() default {};

    /** The partitions of each topic that does not say, including those that clients create. */
    int partitions() default 2;

    /** A port for each node, or 0 for free ones. */
    int[] ports() default {0};

    /** Lines of server.properties, as for Spring. They override those from {@link #brokerPropertiesLocation}. */
    String[] brokerProperties() default {};

    /** A properties file as a Spring resource, such as classpath:broker.properties. */
    String brokerPropertiesLocation() default "";

    /** The property that gets the address, besides spring.embedded.kafka.brokers. */
    String bootstrapServersProperty() default "spring.kafka.bootstrap-servers";

    /** Whether to set controlled.shutdown.enable. As in Spring, false leaves Kafka's default, which is true. */
    boolean controlledShutdown() default false;

    /** The seconds that {@code EmbeddedKafkaBroker.addTopics} waits. */
    int adminTimeout() default 10;

    // Generated from here by packaging/generator.
    /** The path of a file of topics and records. */
    String seed() default "";

    /** Require TLS and a login, and enforce ACLs. */
    boolean secure() default false;

    /** Also start a schema registry. */
    boolean registry() default false;

    /** The release of Apache Kafka to respond as, such as 4.3. */
    String release() default "";

    /** Fail the test for the mistakes of its clients. */
    boolean check() default false;

    /** Findings to allow, each as RULE, topic=NAME or group=NAME. */
    String[] allow() default {};

    /** From this seed, provoke what Apache Kafka does only rarely. */
    long chaos() default -1;

    /** Start a cluster whose nodes have these ids, not 1 to N. */
    int[] nodeIds() default {};

    /** Listen on this host, such as localhost, and tell clients its name. */
    String host() default "";
    // Generated up to here.
}
