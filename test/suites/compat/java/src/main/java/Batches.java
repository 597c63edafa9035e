import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** An application that commits in batches. operations/application_test.go describes its arguments and events. */
public class Batches {
    static final int BATCH = 10;
    static final Duration POLL = Duration.ofMillis(200);
    static final AtomicBoolean stopped = new AtomicBoolean();

    public static void main(String[] args) throws Exception {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", args[1]);
        for (String pair : Arrays.copyOfRange(args, 3, args.length)) {
            settings.put(pair.split("=")[0], pair.split("=")[1]);
        }
        List<String> topics = List.of(args[2].split(","));
        switch (args[0]) {
            case "produce" -> produce(settings, topics.getFirst());
            case "share" -> share(settings, topics);
            default -> consume(settings, topics);
        }
    }

    static void produce(Properties settings, String topic) throws Exception {
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (String line : new BufferedReader(new InputStreamReader(System.in)).lines().toList()) {
                producer.send(new ProducerRecord<>(topic, line.split(" ")[0], line.split(" ")[1])).get();
            }
        }
    }

    static void stopAtEndOfInput() {
        Thread.ofPlatform().daemon().start(() -> {
            new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {});
            stopped.set(true);
        });
    }

    static void report(ConsumerRecord<String, String> r) {
        System.out.printf("> processed %d %s %s%n", r.partition(), r.key(), r.value());
    }

    static void share(Properties settings, List<String> topics) {
        stopAtEndOfInput();
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(topics);
            while (!stopped.get()) {
                consumer.poll(POLL).forEach(Batches::report);
                consumer.commitSync();
            }
        }
    }

    static void consume(Properties settings, List<String> topics) {
        stopAtEndOfInput();
        settings.put("enable.auto.commit", "false");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            List<ConsumerRecord<String, String>> batch = new ArrayList<>();
            consumer.subscribe(topics, new ConsumerRebalanceListener() {
                /** The next owner starts at the committed offset, and so gets the unprocessed records again. */
                public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
                    batch.removeIf(r -> revoked.contains(new TopicPartition(r.topic(), r.partition())));
                }

                public void onPartitionsAssigned(Collection<TopicPartition> assigned) {}
            });
            while (!stopped.get()) {
                ConsumerRecords<String, String> polled = consumer.poll(POLL);
                for (var r : polled) {
                    if ("poison".equals(r.value())) {
                        System.out.println("> fails " + r.offset());
                        return;
                    }
                    batch.add(r);
                    if (batch.size() == BATCH) commit(consumer, batch);
                }
                if (polled.isEmpty() && !batch.isEmpty()) commit(consumer, batch);
            }
        }
    }

    static void commit(Consumer<String, String> consumer, List<ConsumerRecord<String, String>> batch) {
        Map<TopicPartition, OffsetAndMetadata> next = new HashMap<>();
        batch.forEach(r -> next.put(new TopicPartition(r.topic(), r.partition()), new OffsetAndMetadata(r.offset() + 1)));
        batch.forEach(Batches::report);
        batch.clear();
        consumer.commitSync(next);
    }
}
