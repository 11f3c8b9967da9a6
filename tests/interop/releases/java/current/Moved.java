// The facts whose classes moved after Kafka 3.9, read from their present places.

import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.server.common.Feature;
import org.apache.kafka.server.config.DynamicBrokerConfig;

class Moved {
    static List<Facts.Feature> features() {
        return Feature.PRODUCTION_FEATURES.stream()
            .map(each -> new Facts.Feature(each.featureName(), each.latestProduction(), each.featureVersions(), each::defaultLevel))
            .toList();
    }

    static ConfigDef groupKeys() {
        return GroupConfig.CONFIG_DEF;
    }

    static List<String> groupSynonyms(String name) {
        return GroupConfig.brokerSynonym(name).stream().toList();
    }

    static List<String> brokerSynonyms(String name) {
        return DynamicBrokerConfig.brokerConfigSynonyms(name, false);
    }

    static Map<String, String> updateModes() {
        return DynamicBrokerConfig.dynamicConfigUpdateModes();
    }
}
