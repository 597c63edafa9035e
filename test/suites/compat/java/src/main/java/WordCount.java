import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.UnaryOperator;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.Stores;

/**
 * Kafka Streams counts words with exactly_once_v2. The second instance continues with the counts of the first one, which
 * lost its files: it restores them from the changelog, which was compacted. Each count appears exactly once.
 * Args: bootstrap, a name for everything, and the program chronik.
 */
public class WordCount {
    static final int WORDS = 7, EACH = 100;

    /** Counts the words of a topic. Another topic gets each new count. */
    static KafkaStreams start(String from, String to, String application, UnaryOperator<String> word) throws Exception {
        StreamsBuilder b = new StreamsBuilder();
        b.stream(from, Consumed.with(Serdes.String(), Serdes.String()))
                .groupBy((k, v) -> word.apply(v), Grouped.with(Serdes.String(), Serdes.String()))
                .count(Materialized.<String, Long>as(Stores.inMemoryKeyValueStore("counts")).withKeySerde(Serdes.String()).withValueSerde(Serdes.Long()))
                .toStream().mapValues(String::valueOf).to(to, Produced.with(Serdes.String(), Serdes.String()));
        KafkaStreams s = new KafkaStreams(b.build(), Compat.props("application.id", application, "processing.guarantee", "exactly_once_v2",
                "commit.interval.ms", "100", "statestore.cache.max.bytes", "0", "auto.offset.reset", "earliest",
                "session.timeout.ms", "6000", "heartbeat.interval.ms", "500", "replication.factor", "3",
                "state.dir", Files.createTempDirectory("streams").toString()));
        CountDownLatch running = new CountDownLatch(1);
        s.setStateListener((now, before) -> { if (now == KafkaStreams.State.RUNNING) running.countDown(); });
        s.start();
        if (!running.await(60, TimeUnit.SECONDS)) throw new AssertionError("Streams is " + s.state());
        return s;
    }

    static void write(String topic) {
        try (Producer<String, String> p = new KafkaProducer<>(Compat.props(), new StringSerializer(), new StringSerializer())) {
            for (int i = 0; i < WORDS * EACH; i++) p.send(new ProducerRecord<>(topic, "word-" + i % WORDS));
        }
    }

    /** Reads until each word has reached the count, and checks that no number was left out or came twice. */
    static void check(String topic, int count) {
        Map<String, Integer> last = new HashMap<>();
        try (Consumer<String, String> c = new KafkaConsumer<>(Compat.props("isolation.level", "read_committed"), new StringDeserializer(), new StringDeserializer())) {
            List<TopicPartition> all = List.of(new TopicPartition(topic, 0), new TopicPartition(topic, 1));
            c.assign(all);
            c.seekToBeginning(all);
            long end = System.nanoTime() + 60_000_000_000L;
            while (last.size() < WORDS || !last.values().stream().allMatch(n -> n >= count)) {
                if (System.nanoTime() > end) throw new AssertionError("counted " + last + ", want " + count);
                for (ConsumerRecord<String, String> r : c.poll(Duration.ofMillis(200))) {
                    int now = Integer.parseInt(r.value()), before = last.getOrDefault(r.key(), 0);
                    if (now != before + 1) throw new AssertionError(r.key() + ": " + now + " after " + before);
                    last.put(r.key(), now);
                }
            }
        }
    }

    /** Compacts the changelog of the counts, and checks that it loses most of its records. */
    static void compact(String chronik, String changelog) throws Exception {
        int before = WORDS * EACH; // not read, because the cleaner may have begun by itself
        Process p = new ProcessBuilder(chronik, "topic", "compact", changelog, "--wait", "--bootstrap", Compat.bootstrap).redirectErrorStream(true).start();
        String printed = new String(p.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
        if (p.waitFor() != 0) throw new AssertionError(printed);
        int after = size(changelog);
        if (after < WORDS || after > before / 2) throw new AssertionError("the changelog had " + before + " records and has " + after + ": " + printed);
    }

    /** Reads a topic of two partitions up to its end, and returns the number of records. */
    static int size(String topic) {
        try (Consumer<byte[], byte[]> c = new KafkaConsumer<>(Compat.props("isolation.level", "read_committed"), new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            List<TopicPartition> all = List.of(new TopicPartition(topic, 0), new TopicPartition(topic, 1));
            c.assign(all);
            c.seekToBeginning(all);
            Map<TopicPartition, Long> ends = c.endOffsets(all);
            int n = 0;
            long end = System.nanoTime() + 60_000_000_000L;
            while (!all.stream().allMatch(tp -> c.position(tp) >= ends.get(tp))) {
                if (System.nanoTime() > end) throw new AssertionError(topic + ": the reader does not reach " + ends);
                n += c.poll(Duration.ofMillis(200)).count();
            }
            return n;
        }
    }

    public static void main(String[] args) throws Exception {
        Compat.bootstrap = args[0];
        String name = args[1];
        try (Admin admin = Admin.create(Compat.props())) {
            admin.createTopics(List.of(new NewTopic(name, 2, (short) 3), new NewTopic(name + "-counts", 2, (short) 3))).all().get();
        }
        for (int n = 1; n <= 2; n++) {
            write(name);
            KafkaStreams s = start(name, name + "-counts", name, word -> word);
            check(name + "-counts", n * EACH);
            if (!s.close(Duration.ofSeconds(30))) throw new AssertionError("Streams does not end");
            if (n == 1) compact(args[2], name + "-counts-changelog");
        }
        System.out.println("Kafka Streams, exactly once, restored from a compacted changelog: ok");
    }
}
