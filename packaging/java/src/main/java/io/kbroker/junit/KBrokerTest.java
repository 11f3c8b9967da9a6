package io.kbroker.junit;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Gives tests a {@link io.kbroker.KBroker}, in each parameter and each unassigned field of that type.
 *
 * <p>The annotations of a method, its class, the superclasses and the enclosing classes are combined. The nearest one
 * decides the scope. For any other attribute, the nearest value that is not the default wins, and settings are merged.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.TYPE, ElementType.METHOD})
@ExtendWith(KBrokerExtension.class)
public @interface KBrokerTest {
    /** Which tests share the broker. */
    Scope scope() default Scope.TEST;

    // Generated from here by packaging/generator.
    /** Start a cluster of so many nodes, not a single broker. */
    long nodes() default -1;

    /** The topics, each as NAME[:PARTITIONS[:KEY=VALUE,...]]. */
    String[] topics() default {};

    /** Keys of server.properties, each as KEY=VALUE. */
    String[] settings() default {};

    /** Listen on this port instead of a free one. */
    long port() default -1;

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
