package io.kbroker.spring;

import io.kbroker.KBroker;
import io.kbroker.StartOptions;
import java.io.IOException;
import java.io.StringReader;
import java.io.UncheckedIOException;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.springframework.core.env.PropertyResolver;
import org.springframework.core.io.DefaultResourceLoader;
import org.springframework.core.io.support.PropertiesLoaderUtils;

/** Translates the annotation into start options. The resolver replaces placeholders. */
record Attributes(EmbeddedKBroker annotation, PropertyResolver resolver) {
    private static final int PORT_STEP = 10;

    StartOptions options() {
        StartOptions options = KBroker.builder().topics(topics());
        // Generated from here by packaging/generator.
        if (!annotation.seed().isEmpty()) {
            options.seed(annotation.seed());
        }
        if (annotation.secure()) {
            options.secure(annotation.secure());
        }
        if (annotation.registry()) {
            options.registry(annotation.registry());
        }
        if (!annotation.release().isEmpty()) {
            options.release(annotation.release());
        }
        if (annotation.check()) {
            options.check(annotation.check());
        }
        if (annotation.allow().length > 0) {
            options.allow(annotation.allow());
        }
        if (annotation.chaos() != -1) {
            options.chaos(annotation.chaos());
        }
        if (annotation.nodeIds().length > 0) {
            options.nodeIds(annotation.nodeIds());
        }
        if (!annotation.host().isEmpty()) {
            options.host(annotation.host());
        }
        // Generated up to here.
        if (!annotation.seed().isEmpty()) {
            options.seed(resolver.resolveRequiredPlaceholders(annotation.seed()));
        }
        if (!annotation.release().isEmpty()) {
            options.release(resolver.resolveRequiredPlaceholders(annotation.release()));
        }
        if (annotation.count() != 1) {
            options.nodes(annotation.count());
        }
        Map<String, String> properties = brokerProperties();
        int[] ports = ports(properties);
        if (annotation.count() == 1 && annotation.nodeIds().length == 0) {
            options.settings(BrokerProperties.ofBroker(properties, ports[0]));
            return ports[0] == 0 || properties.containsKey(Listeners.KEY) ? options : options.port(ports[0]);
        }
        options.settings(BrokerProperties.ofCluster(properties));
        if (Arrays.stream(ports).allMatch(port -> port == 0)) {
            return options;
        }
        if (ports[0] != 0 && Arrays.equals(ports, portsFrom(ports[0]))) {
            return options.port(ports[0]); // this also fixes the ports of the controllers
        }
        String list = Arrays.stream(ports).mapToObj(Integer::toString).collect(Collectors.joining(","));
        return options.setting("kbroker.test.ports", list);
    }

    /** Returns the topics, each as NAME:PARTITIONS and perhaps more. */
    List<String> topics() {
        return Arrays.stream(annotation.topics())
                .map(resolver::resolveRequiredPlaceholders)
                .map(topic -> topic.contains(":") ? topic : topic + ":" + annotation.partitions())
                .toList();
    }

    private int nodeCount() {
        return annotation.nodeIds().length > 0 ? annotation.nodeIds().length : annotation.count();
    }

    /** Returns a port for each node, or only zeros. Removes the key {@code port} from the properties. */
    private int[] ports(Map<String, String> properties) {
        // Kafka 3.0 removed this key, but many tests still carry it, mostly beside `listeners`.
        String oldPort = properties.remove("port");
        int[] ports = annotation.ports();
        if (Arrays.stream(ports).anyMatch(port -> port != 0)) {
            if (ports.length != nodeCount() && ports.length != annotation.count()) {
                throw new IllegalArgumentException("@EmbeddedKBroker needs a port for each node, or none. It has "
                        + Arrays.toString(ports) + " for " + nodeCount() + ".");
            }
            return ports.length == nodeCount() ? ports : portsFrom(ports[0]);
        }
        int first;
        if (properties.containsKey(Listeners.KEY)) {
            first = nodeCount() == 1 ? new Listeners(properties).port() : 0; // several nodes cannot share it
        } else {
            first = oldPort == null ? 0 : Listeners.portOf(oldPort);
        }
        return first == 0 ? new int[] {0} : portsFrom(first);
    }

    private int[] portsFrom(int first) {
        return IntStream.range(0, nodeCount()).map(i -> first + PORT_STEP * i).toArray();
    }

    /** As in Spring, a placeholder without a value stays, since its key may not matter. */
    private Map<String, String> brokerProperties() {
        var properties = new Properties();
        properties.put("num.partitions", Integer.toString(annotation.partitions()));
        if (annotation.controlledShutdown()) {
            properties.put("controlled.shutdown.enable", "true");
        }
        String location = resolver.resolveRequiredPlaceholders(annotation.brokerPropertiesLocation());
        try {
            if (!location.isBlank()) {
                PropertiesLoaderUtils.loadProperties(new DefaultResourceLoader().getResource(location))
                        .forEach((key, value) -> properties.put(key, resolver.resolvePlaceholders((String) value)));
            }
            for (String line : annotation.brokerProperties()) {
                properties.load(new StringReader(resolver.resolvePlaceholders(line)));
            }
        } catch (IOException error) {
            throw new UncheckedIOException("Cannot read the broker properties in " + location, error);
        }
        var texts = new HashMap<String, String>();
        properties.forEach((key, value) -> texts.put((String) key, (String) value));
        return texts;
    }
}
