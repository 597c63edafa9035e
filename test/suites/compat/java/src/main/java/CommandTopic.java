import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.*;

/**
 * Repeats what ksqlDB's server asks of a cluster; the server itself is in no package registry. It looks at the cluster,
 * makes its command topic, and writes each statement there with a new transactional producer, after its reader has
 * reached the end. Args: bootstrap, the number of the first statement, and how many to write.
 */
public class CommandTopic {
    static final String ID = "default_", TOPIC = "_confluent-ksql-default__command_topic";
    static final TopicPartition PARTITION = new TopicPartition(TOPIC, 0);

    static void prepare(Admin admin) throws Exception {
        String node = admin.describeCluster(new DescribeClusterOptions().includeAuthorizedOperations(true)).nodes().get().iterator().next().idString();
        ConfigResource broker = new ConfigResource(ConfigResource.Type.BROKER, node), topic = new ConfigResource(ConfigResource.Type.TOPIC, TOPIC);
        admin.describeConfigs(List.of(broker)).all().get();
        admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get();
        try {
            admin.createTopics(List.of(new NewTopic(TOPIC, 1, (short) 3).configs(
                    Map.of("retention.ms", "-1", "cleanup.policy", "delete", "min.insync.replicas", "2")))).all().get();
        } catch (java.util.concurrent.ExecutionException e) {
            if (!(e.getCause() instanceof TopicExistsException)) throw e;
        }
        admin.describeTopics(List.of(TOPIC), new DescribeTopicsOptions().includeAuthorizedOperations(true)).allTopicNames().get();
        admin.incrementalAlterConfigs(Map.of(topic, List.of(
                new AlterConfigOp(new ConfigEntry("retention.ms", "-1"), AlterConfigOp.OpType.SET)))).all().get();
        String retention = admin.describeConfigs(List.of(topic)).all().get().get(topic).get("retention.ms").value();
        if (!retention.equals("-1")) throw new AssertionError("retention.ms is " + retention);
        admin.listConsumerGroups().all().get();
    }

    /** Reads to the end and checks that the statements come in order, each once. */
    static void readToEnd(Consumer<String, String> reader, List<String> seen) {
        long end = reader.endOffsets(List.of(PARTITION)).get(PARTITION), limit = System.nanoTime() + 60_000_000_000L;
        while (reader.position(PARTITION) < end) {
            if (System.nanoTime() > limit) throw new AssertionError("the reader stands at " + reader.position(PARTITION) + " before " + end);
            for (ConsumerRecord<String, String> r : reader.poll(Duration.ofMillis(100))) {
                if (!r.value().equals("statement " + seen.size())) throw new AssertionError(r.value() + " comes after " + seen.size() + " others");
                seen.add(r.value());
            }
        }
    }

    public static void main(String[] args) throws Exception {
        int first = Integer.parseInt(args[1]), end = first + Integer.parseInt(args[2]);
        Map<String, Object> all = Map.of("bootstrap.servers", args[0]);
        try (Admin admin = Admin.create(all)) {
            prepare(admin);
        }
        Map<String, Object> reading = new HashMap<>(all), writing = new HashMap<>(all);
        reading.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "none", "enable.auto.commit", "false"));
        writing.putAll(Map.of("transactional.id", ID, "acks", "all", "enable.idempotence", "true"));
        List<String> seen = new ArrayList<>();
        try (Consumer<String, String> reader = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer())) {
            reader.assign(List.of(PARTITION));
            reader.seekToBeginning(List.of(PARTITION));
            for (int i = first; i < end; i++) {
                try (Producer<String, String> p = new KafkaProducer<>(writing, new StringSerializer(), new StringSerializer())) {
                    p.initTransactions();
                    p.beginTransaction();
                    readToEnd(reader, seen);
                    p.send(new ProducerRecord<>(TOPIC, 0, "statement", "statement " + i)).get();
                    p.commitTransaction();
                }
            }
            long limit = System.nanoTime() + 60_000_000_000L;
            while (seen.size() < end && System.nanoTime() < limit) readToEnd(reader, seen);
        }
        if (seen.size() != end) throw new AssertionError("read " + seen.size() + " statements, want " + end);
    }
}
