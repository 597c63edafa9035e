import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import javax.security.auth.Subject;
import javax.security.auth.callback.CallbackHandler;
import javax.security.auth.kerberos.KerberosPrincipal;
import javax.security.auth.spi.LoginModule;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

/**
 * Uses what Chronik does not serve, and prints "case: outcome" for each case. The outcome is a result, or an exception
 * with its causes. Args: the address without logins, the address with logins, a topic that exists, the cases.
 */
public class Unserved {
    static final Duration PATIENCE = Duration.ofMinutes(1);
    static String open, logins, topic;

    public static void main(String[] args) throws Exception {
        Thread.currentThread().setContextClassLoader(Unserved.class.getClassLoader()); // for KerberosUser
        open = args[0];
        logins = args[1];
        topic = args[2];
        try (Admin admin = Admin.create(props())) {
            for (String name : List.of(args).subList(3, args.length)) {
                String outcome = "";
                try {
                    outcome = "returns " + run(admin, name);
                } catch (Exception e) {
                    for (Throwable t = e instanceof ExecutionException ? e.getCause() : e; t != null; t = t.getCause())
                        outcome += t.getClass().getSimpleName() + ": " + t.getMessage() + " ";
                }
                System.out.println(name + ": " + outcome.strip().replace('\n', ' '));
            }
        }
    }

    static Object run(Admin admin, String name) throws Exception {
        byte[] token = {1};
        return switch (name) {
            case "CreateDelegationToken" -> admin.createDelegationToken().delegationToken().get();
            case "RenewDelegationToken" -> admin.renewDelegationToken(token).expiryTimestamp().get();
            case "ExpireDelegationToken" -> admin.expireDelegationToken(token).expiryTimestamp().get();
            case "DescribeDelegationToken" -> admin.describeDelegationToken().delegationTokens().get();
            case "UpdateFeatures" -> admin.updateFeatures(
                    Map.of("share.version", new FeatureUpdate((short) 2, FeatureUpdate.UpgradeType.UPGRADE))).all().get();
            case "AddRaftVoter" -> admin.addRaftVoter(9, Uuid.randomUuid(),
                    Set.of(new RaftVoterEndpoint("CONTROLLER", "voter.invalid", 9093))).all().get();
            case "RemoveRaftVoter" -> admin.removeRaftVoter(9, Uuid.randomUuid()).all().get();
            case "UnregisterController" -> admin.unregisterController(9).all().get();
            case "TxnOffsetCommit" -> commitInTransaction(admin, name);
            case "two-phase-commit" -> twoPhaseCommit(admin);
            case "features" -> features(admin);
            case "telemetry" -> clientInstanceId();
            case "client-metrics" -> alter(admin, ConfigResource.Type.CLIENT_METRICS, "all", "metrics", "*");
            case "logger" -> alter(admin, ConfigResource.Type.BROKER_LOGGER, "1", "root", "DEBUG");
            case "node-setting" -> alter(admin, ConfigResource.Type.BROKER, "", "errors.deadletterqueue.topic.name.prefix", "dead.");
            case "offsets-topic" -> readOffsetsTopic();
            case "controllers" -> connect(Map.of("bootstrap.controllers", open));
            case "kerberos" -> logIn("GSSAPI", KerberosUser.class.getName() + " required serviceName=kafka;");
            case "token-login" -> logIn("SCRAM-SHA-256",
                    "org.apache.kafka.common.security.scram.ScramLoginModule required username=id password=hmac tokenauth=true;");
            default -> throw new AssertionError("there is no case " + name);
        };
    }

    static Map<String, Object> props(String... pairs) {
        Map<String, Object> all = new HashMap<>(Map.of("bootstrap.servers", open));
        for (int i = 0; i < pairs.length; i += 2) all.put(pairs[i], pairs[i + 1]);
        return all;
    }

    static KafkaProducer<String, String> producer(String... pairs) {
        return new KafkaProducer<>(props(pairs), new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<byte[], byte[]> consumer(String... pairs) {
        return new KafkaConsumer<>(props(pairs), new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    /** Returns the offset that the group has after the transaction. */
    static long commitInTransaction(Admin admin, String name) throws Exception {
        String id = topic + "-" + name;
        TopicPartition partition = new TopicPartition(topic, 0);
        try (var producer = producer("transactional.id", id); var consumer = consumer("group.id", id)) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, "a")).get(); // now the producer knows the id of the topic
            producer.sendOffsetsToTransaction(Map.of(partition, new OffsetAndMetadata(7)), consumer.groupMetadata());
            producer.commitTransaction();
            return consumer.committed(Set.of(partition), PATIENCE).get(partition).offset();
        }
    }

    /** Returns the timeout that the coordinator has for a transaction which should never expire. */
    static long twoPhaseCommit(Admin admin) throws Exception {
        String id = topic + "-two-phases";
        try (var producer = producer("transactional.id", id, "transaction.two.phase.commit.enable", "true")) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, "a")).get();
            long timeout = admin.describeTransactions(List.of(id)).description(id).get().transactionTimeoutMs();
            producer.commitTransaction();
            return timeout;
        }
    }

    static Map<String, Short> features(Admin admin) throws Exception {
        Map<String, Short> levels = new TreeMap<>();
        admin.describeFeatures().featureMetadata().get().finalizedFeatures()
                .forEach((name, range) -> levels.put(name, range.maxVersionLevel()));
        return levels;
    }

    static Uuid clientInstanceId() throws Exception {
        try (var producer = producer("enable.metrics.push", "true")) {
            producer.send(new ProducerRecord<>(topic, "a")).get();
            return producer.clientInstanceId(Duration.ofMillis(100));
        }
    }

    static Void alter(Admin admin, ConfigResource.Type type, String name, String setting, String value) throws Exception {
        var op = new AlterConfigOp(new ConfigEntry(setting, value), AlterConfigOp.OpType.SET);
        return admin.incrementalAlterConfigs(Map.of(new ConfigResource(type, name), List.of(op))).all().get();
    }

    static String readOffsetsTopic() {
        try (var consumer = consumer("group.id", topic + "-offsets", "auto.offset.reset", "earliest")) {
            consumer.subscribe(List.of("__consumer_offsets"));
            int partitions = consumer.partitionsFor("__consumer_offsets").size();
            int records = 0;
            while (consumer.groupMetadata().generationId() < 0) records += consumer.poll(Duration.ofMillis(100)).count();
            return partitions + " partitions, " + records + " records";
        }
    }

    static int connect(Map<String, Object> props) throws Exception {
        try (Admin admin = Admin.create(props)) {
            return admin.describeCluster().nodes().get().size();
        }
    }

    static int logIn(String mechanism, String jaas) throws Exception {
        return connect(props("bootstrap.servers", logins, "security.protocol", "SASL_PLAINTEXT",
                "sasl.mechanism", mechanism, "sasl.jaas.config", jaas));
    }

    /** A user of Kerberos without a ticket. The node refuses the mechanism before the client needs one. */
    public static class KerberosUser implements LoginModule {
        public void initialize(Subject subject, CallbackHandler handler, Map<String, ?> shared, Map<String, ?> options) {
            subject.getPrincipals().add(new KerberosPrincipal("user@EXAMPLE.INVALID"));
        }
        public boolean login() { return true; }
        public boolean commit() { return true; }
        public boolean abort() { return true; }
        public boolean logout() { return true; }
    }
}
