import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.AppInfoParser;

/**
 * Transactions of the Java client: they commit and abort, copy records together with a group's offsets, and a second
 * instance fences the first. Readers see what was committed, once. Args: bootstrap and a name for everything.
 */
public class Transactions {
    static final int N = 100, PARTITIONS = 4;

    static KafkaProducer<byte[], byte[]> producer(String id) {
        KafkaProducer<byte[], byte[]> p = new KafkaProducer<>(Compat.props("transactional.id", id),
                new ByteArraySerializer(), new ByteArraySerializer());
        p.initTransactions();
        return p;
    }

    static KafkaConsumer<byte[], byte[]> consumer(Object... more) {
        Properties all = Compat.props(more);
        all.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest", "enable.auto.commit", "false"));
        return new KafkaConsumer<>(all, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    static void send(Producer<byte[], byte[]> p, String topic, int partition, String value) {
        p.send(new ProducerRecord<>(topic, partition, null, value.getBytes()));
    }

    static void write(Producer<byte[], byte[]> p, String topic, String name) {
        p.beginTransaction();
        for (int i = 0; i < N; i++) send(p, topic, i % PARTITIONS, name + "-" + i);
        p.flush();
    }

    /** Copies count records in transactions with the group's offsets. The first one aborts, and its records come again. */
    static void copy(String from, String to, int count) {
        try (KafkaConsumer<byte[], byte[]> c = consumer("group.id", from); Producer<byte[], byte[]> p = producer(to)) {
            c.subscribe(List.of(from));
            boolean aborted = false;
            long end = System.nanoTime() + 60_000_000_000L;
            for (int copied = 0; copied < count;) {
                if (System.nanoTime() > end) throw new AssertionError("copied " + copied + " of " + count);
                ConsumerRecords<byte[], byte[]> rs = c.poll(Duration.ofMillis(200));
                if (rs.isEmpty()) continue;
                p.beginTransaction();
                Map<TopicPartition, OffsetAndMetadata> at = new HashMap<>();
                for (ConsumerRecord<byte[], byte[]> r : rs) {
                    send(p, to, r.partition(), new String(r.value(), StandardCharsets.UTF_8));
                    at.put(new TopicPartition(from, r.partition()), new OffsetAndMetadata(r.offset() + 1));
                }
                p.sendOffsetsToTransaction(at, c.groupMetadata());
                if (aborted) {
                    p.commitTransaction();
                    copied += rs.count();
                    continue;
                }
                p.abortTransaction();
                aborted = true;
                c.committed(c.assignment()).forEach((tp, o) -> {
                    if (o != null) throw new AssertionError(tp + ": the aborted offset " + o + " counts");
                });
                c.seekToBeginning(c.assignment());
            }
        }
    }

    /** Reads until each partition has ended, and checks that the values are those of the named transactions. */
    static void check(String topic, String... names) {
        List<String> want = new ArrayList<>(), got = new ArrayList<>();
        for (String name : names) for (int i = 0; i < N; i++) want.add(name + "-" + i);
        try (KafkaConsumer<byte[], byte[]> c = consumer()) {
            List<TopicPartition> all = new ArrayList<>();
            for (int i = 0; i < PARTITIONS; i++) all.add(new TopicPartition(topic, i));
            c.assign(all);
            c.seekToBeginning(all);
            int ended = 0;
            long end = System.nanoTime() + 60_000_000_000L;
            while (ended < PARTITIONS && System.nanoTime() < end) {
                for (ConsumerRecord<byte[], byte[]> r : c.poll(Duration.ofMillis(200))) {
                    String value = new String(r.value(), StandardCharsets.UTF_8);
                    if (value.equals("end")) ended++;
                    else got.add(value);
                }
            }
            if (ended < PARTITIONS) throw new AssertionError(topic + ": the readers stand still after " + got.size() + " records");
        }
        Collections.sort(want);
        Collections.sort(got);
        if (!got.equals(want)) throw new AssertionError(topic + ": read " + got + ", want " + want);
    }

    public static void main(String[] args) throws Exception {
        Compat.bootstrap = args[0];
        String from = args[1], to = from + "-copies";
        try (Admin admin = Admin.create(Compat.props())) {
            admin.createTopics(List.of(new NewTopic(from, PARTITIONS, (short) 3), new NewTopic(to, PARTITIONS, (short) 3))).all().get();
        }
        try (Producer<byte[], byte[]> first = producer(from)) {
            write(first, from, "one");
            first.commitTransaction();
            write(first, from, "aborted");
            first.abortTransaction();
            write(first, from, "two");
            first.commitTransaction();
            copy(from, to, 2 * N);
            write(first, from, "fenced");
            try (Producer<byte[], byte[]> second = producer(from)) {
                try {
                    first.commitTransaction();
                    throw new AssertionError("the first instance is not fenced");
                } catch (ProducerFencedException e) { // as it should be
                }
                second.beginTransaction();
                for (int i = 0; i < PARTITIONS; i++) {
                    send(second, from, i, "end");
                    send(second, to, i, "end");
                }
                second.commitTransaction();
            }
        }
        check(from, "one", "two");
        check(to, "one", "two");
        System.out.println("Java client " + AppInfoParser.getVersion() + ", transactions: ok");
    }
}
