package io.kbroker.spring;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Rewrites the keys about listeners in a map of broker properties.
 *
 * <p>Spring's broker with ZooKeeper has the listener PLAINTEXT, and the one with KRaft has EXTERNAL and CONTROLLER.
 * Properties may rely on these names without setting {@code listeners}. Invalid entries are left for the broker to
 * refuse.
 */
final class Listeners {
    static final String KEY = "listeners";
    private static final String ADVERTISED = "advertised.listeners";
    private static final String PROTOCOLS = "listener.security.protocol.map";
    private static final String INTER_BROKER = "inter.broker.listener.name";
    private static final String CONTROLLER_NAMES = "controller.listener.names";
    private static final String PLAINTEXT = "PLAINTEXT";
    private static final String EXTERNAL = "EXTERNAL";
    private static final String CONTROLLER = "CONTROLLER";
    private static final String JAAS_SECTION = "KafkaServer";

    private final Map<String, String> keys;
    private final List<String> all;
    private final List<String> ofClients;
    private final String controllerName;
    private final Map<String, String> formerNames = new LinkedHashMap<>();

    Listeners(Map<String, String> keys) {
        this.keys = keys;
        all = entries(KEY);
        controllerName = entries(CONTROLLER_NAMES).stream().map(Listeners::nameOf).findFirst().orElse(CONTROLLER);
        ofClients = all.stream().filter(each -> !nameOf(each).equals(controllerName)).toList();
    }

    boolean hasController() {
        return ofClients.size() < all.size();
    }

    boolean usesSasl() {
        Map<String, String> protocols = protocols();
        return names().anyMatch(name -> protocols.getOrDefault(name, name).toUpperCase(Locale.ROOT).contains("SASL_"));
    }

    /** Returns the sections of a JAAS file that the listeners may use, each with the name that the user gave it. */
    Map<String, String> jaasSections() {
        var sections = new LinkedHashMap<>(Map.of(JAAS_SECTION, JAAS_SECTION));
        names().forEach(name -> sections.put(sectionOf(name), sectionOf(formerNames.getOrDefault(name, name))));
        return sections;
    }

    /** Returns the port of the listener whose address Spring gives to clients, or 0. */
    int port() {
        return bootstrap(0).map(Listeners::portOf).orElse(0);
    }

    /** Completes the keys of a single broker. A port other than 0 replaces a free port, but not a fixed one. */
    void fitBroker(int port) {
        if (!keys.containsKey(KEY)) {
            renameToPlaintext(impliedName());
        }
        bootstrap(port).ifPresent(first -> {
            var ordered = new ArrayList<>(all); // kbroker's bootstrap address is that of the first listener
            ordered.remove(first);
            ordered.add(0, first.replaceFirst(":0$", ":" + port));
            keys.put(KEY, String.join(",", ordered));
        });
        if (hasController() && named(EXTERNAL).isPresent()) {
            keys.putIfAbsent(PROTOCOLS, "EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT");
            keys.putIfAbsent(CONTROLLER_NAMES, CONTROLLER);
            if (!keys.containsKey("security.inter.broker.protocol")) {
                keys.putIfAbsent(INTER_BROKER, EXTERNAL);
            }
        }
    }

    /** Applies the keys to the two listeners that each node of a cluster has, PLAINTEXT and CONTROLLER. */
    void fitCluster() {
        if (ofClients.size() > 1) {
            throw new IllegalArgumentException(
                    "A cluster of @EmbeddedKBroker has one listener for clients, but listeners has " + ofClients + ".");
        }
        if (entries(ADVERTISED).stream().allMatch(each -> each.endsWith(":0") || all.contains(each))) {
            keys.remove(ADVERTISED);
        }
        renameToPlaintext(ofClients.isEmpty() ? impliedName() : nameOf(ofClients.get(0)));
        rename(controllerName, CONTROLLER);
        keys.remove(KEY);
        keys.remove(CONTROLLER_NAMES);
        if (keys.containsKey(PROTOCOLS) && !protocols().containsKey(CONTROLLER)) {
            keys.put(PROTOCOLS, keys.get(PROTOCOLS) + ",CONTROLLER:PLAINTEXT");
        }
    }

    /** Returns the listener whose address Spring gives to clients. The port is that of the annotation, or 0. */
    private Optional<String> bootstrap(int port) {
        return ofClients.stream().filter(each -> port != 0 && portOf(each) == port).findFirst()
                .or(() -> named(hasController() ? EXTERNAL : PLAINTEXT))
                .or(() -> ofClients.stream().findFirst());
    }

    /** Returns the name that properties without {@code listeners} expect the listener for clients to have. */
    private String impliedName() {
        Map<String, String> protocols = protocols();
        boolean isForKraft = protocols.isEmpty()
                || protocols.containsKey(EXTERNAL) && protocols.containsKey(controllerName);
        return isForKraft ? EXTERNAL : PLAINTEXT;
    }

    private void renameToPlaintext(String name) {
        if (List.of("SSL", "SASL_PLAINTEXT", "SASL_SSL").contains(name)) {
            // By default, a listener with the name of a protocol has that protocol.
            keys.putIfAbsent(PROTOCOLS, name + ":" + name);
        }
        if (name.equalsIgnoreCase(keys.getOrDefault("security.inter.broker.protocol", "").strip())) {
            keys.remove("security.inter.broker.protocol");
            keys.put(INTER_BROKER, name);
        }
        rename(name, PLAINTEXT);
    }

    private void rename(String from, String to) {
        formerNames.put(to, from);
        Map<String, String> protocols = protocols();
        if (protocols.containsKey(from)) {
            protocols.put(to, protocols.remove(from));
            keys.put(PROTOCOLS, protocols.entrySet().stream()
                    .map(each -> each.getKey() + ":" + each.getValue())
                    .collect(Collectors.joining(",")));
        }
        for (String key : List.of(ADVERTISED, INTER_BROKER)) {
            keys.computeIfPresent(key, (name, text) -> entries(key).stream()
                    .map(each -> nameOf(each).equals(from) ? to + each.substring(from.length()) : each)
                    .collect(Collectors.joining(",")));
        }
        for (String key : List.copyOf(keys.keySet())) {
            if (key.startsWith(prefixOf(from))) {
                keys.put(prefixOf(to) + key.substring(prefixOf(from).length()), keys.remove(key));
            }
        }
    }

    private Stream<String> names() {
        return keys.containsKey(KEY) ? entries(KEY).stream().map(Listeners::nameOf) : Stream.of(PLAINTEXT, CONTROLLER);
    }

    private Optional<String> named(String name) {
        return ofClients.stream().filter(each -> nameOf(each).equals(name)).findFirst();
    }

    private Map<String, String> protocols() {
        var protocols = new LinkedHashMap<String, String>();
        entries(PROTOCOLS).forEach(each -> protocols.put(nameOf(each), each.substring(each.indexOf(':') + 1)));
        return protocols;
    }

    private List<String> entries(String key) {
        return Arrays.stream(keys.getOrDefault(key, "").split(","))
                .map(String::strip)
                .filter(each -> !each.isEmpty())
                .toList();
    }

    private static String nameOf(String entry) {
        return entry.split(":", 2)[0].strip().toUpperCase(Locale.ROOT);
    }

    private static String sectionOf(String name) {
        return name.toLowerCase(Locale.ROOT) + "." + JAAS_SECTION;
    }

    private static String prefixOf(String name) {
        return "listener.name." + name.toLowerCase(Locale.ROOT) + ".";
    }

    /** Returns the number that ends an address, or is all of it. Returns 0 if there is none. */
    static int portOf(String address) {
        String text = address.substring(address.lastIndexOf(':') + 1).strip();
        return text.matches("\\d{1,9}") ? Integer.parseInt(text) : 0;
    }
}
