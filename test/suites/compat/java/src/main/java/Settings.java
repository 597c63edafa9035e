import java.util.*;
import java.util.concurrent.ExecutionException;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.admin.AlterConfigOp.OpType;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;

/**
 * The Java client as tools use it that copy topics, such as MirrorMaker 2: described settings are written back and given to
 * a new topic, and unknown settings are deleted. Args: bootstrap and a topic that exists.
 */
public class Settings {
    static Admin admin;

    static void alter(ConfigResource at, List<AlterConfigOp> ops) throws Exception {
        admin.incrementalAlterConfigs(Map.of(at, ops)).all().get();
    }

    static AlterConfigOp op(String name, String value, OpType type) { return new AlterConfigOp(new ConfigEntry(name, value), type); }

    static Map<String, String> described(String topic) throws Exception {
        ConfigResource at = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        return admin.describeConfigs(List.of(at)).all().get().get(at).entries().stream()
                .collect(Collectors.toMap(ConfigEntry::name, ConfigEntry::value));
    }

    /** Waits until a node describes the wanted settings: each node answers from its own copy, which may be a little old. */
    static void shows(String what, String topic, Map<String, String> want) throws Exception {
        long end = System.nanoTime() + 10_000_000_000L;
        for (;;) {
            Map<String, String> got = Map.of();
            try {
                got = described(topic);
            } catch (ExecutionException e) {
                if (!(e.getCause() instanceof UnknownTopicOrPartitionException)) throw e;
            }
            if (got.entrySet().containsAll(want.entrySet())) return;
            if (System.nanoTime() > end) throw new AssertionError(what + ": " + got + ", want " + want);
            Thread.sleep(50);
        }
    }

    public static void main(String[] args) throws Exception {
        Compat.bootstrap = args[0];
        String copy = args[1] + "-settings";
        try (Admin a = Admin.create(Compat.props())) {
            admin = a;
            Map<String, String> all = described(args[1]);
            a.createTopics(List.of(new NewTopic(copy, Optional.empty(), Optional.empty()).configs(all))).all().get();
            shows("a copy", copy, all);

            ConfigResource at = new ConfigResource(ConfigResource.Type.TOPIC, copy);
            alter(at, all.entrySet().stream().map(e -> op(e.getKey(), e.getValue(), OpType.SET)).toList());
            shows("written back", copy, all);
            alter(at, List.of(op("no.such.setting", null, OpType.DELETE), op("retention.ms", " 5000 ", OpType.SET)));
            shows("changed beside an unknown setting", copy, Map.of("retention.ms", "5000"));

            ConfigResource cluster = new ConfigResource(ConfigResource.Type.BROKER, "");
            alter(cluster, List.of(op("log.segment.bytes", "123456789", OpType.SET)));
            alter(at, List.of(op("segment.bytes", null, OpType.DELETE)));
            shows("the default of the cluster", copy, Map.of("segment.bytes", "123456789"));
            alter(cluster, List.of(op("log.segment.bytes", null, OpType.DELETE)));

            // Tools learn the release from this feature, and ask for the names of groups and client metrics that have settings.
            if (!a.describeFeatures().featureMetadata().get().finalizedFeatures().containsKey("metadata.version")) throw new AssertionError("no release");
            Set<ConfigResource.Type> none = Set.of(ConfigResource.Type.GROUP, ConfigResource.Type.CLIENT_METRICS);
            if (!a.listConfigResources(none, new ListConfigResourcesOptions()).all().get().isEmpty()) throw new AssertionError("settings of groups or client metrics");
        }
        System.out.println("Java client, settings of topics: ok");
    }
}
