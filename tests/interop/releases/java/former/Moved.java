// The facts whose classes moved after Kafka 3.9, read from their places in 3.9.

import java.util.List;
import java.util.Map;
import kafka.server.DynamicBrokerConfig$;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.server.common.Features;
import scala.jdk.javaapi.CollectionConverters;

class Moved {
    static List<Facts.Feature> features() {
        return Features.PRODUCTION_FEATURES.stream()
            .filter(each -> each.latestProduction() > 0) // BrokerFeatures leaves out the others
            .map(each -> new Facts.Feature(each.featureName(), each.latestProduction(), each.featureVersions(), each::defaultValue))
            .toList();
    }

    static ConfigDef groupKeys() {
        return new ConfigDef(); // groups have no configuration yet
    }

    static List<String> groupSynonyms(String name) {
        return List.of();
    }

    static List<String> brokerSynonyms(String name) {
        return CollectionConverters.asJava(DynamicBrokerConfig$.MODULE$.brokerConfigSynonyms(name, false));
    }

    static Map<String, String> updateModes() {
        return DynamicBrokerConfig$.MODULE$.dynamicConfigUpdateModes();
    }
}
