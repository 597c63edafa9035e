import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** The Java client copies records in transactions, together with the group's offsets, until it is killed. Args: bootstrap from to transactional-id. */
public class Copy {
    static final int PARTITIONS = 3;

    public static void main(String[] args) {
        Compat.bootstrap = args[0];
        String from = args[1], to = args[2], id = args[3];
        try (Producer<String, String> p = new KafkaProducer<>(Compat.props("transactional.id", id, "transaction.timeout.ms", "10000"), new StringSerializer(), new StringSerializer());
                Consumer<byte[], byte[]> c = new KafkaConsumer<>(Compat.props("group.id", to, "isolation.level", "read_committed", "auto.offset.reset", "earliest",
                        "enable.auto.commit", "false", "session.timeout.ms", "6000", "heartbeat.interval.ms", "500", "max.poll.records", "100"),
                        new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            p.initTransactions();
            c.subscribe(List.of(from));
            for (;;) {
                ConsumerRecords<byte[], byte[]> rs = c.poll(Duration.ofMillis(300));
                if (rs.isEmpty()) continue;
                String txn = id + "-" + System.nanoTime();
                Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
                p.beginTransaction();
                int i = 0;
                for (ConsumerRecord<byte[], byte[]> r : rs) {
                    p.send(new ProducerRecord<>(to, i % PARTITIONS, null, txn + " " + i++ + " " + rs.count() + " " + r.partition() + "@" + r.offset()));
                    offsets.put(new TopicPartition(from, r.partition()), new OffsetAndMetadata(r.offset() + 1));
                }
                p.sendOffsetsToTransaction(offsets, c.groupMetadata());
                if (System.nanoTime() / 1000 % 10 != 0) {
                    p.commitTransaction();
                    System.out.println("committed " + txn);
                    continue;
                }
                p.abortTransaction();
                System.out.println("aborted " + txn);
                for (TopicPartition tp : rs.partitions()) c.seek(tp, rs.records(tp).get(0).offset());
            }
        }
    }
}
