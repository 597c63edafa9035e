import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Producers and consumers of Kafka's client. program_test.go describes the commands and events. */
public class Clients {
    static final HexFormat HEX = HexFormat.of();

    final String name;
    final KafkaProducer<String, byte[]> producer;
    // The first send() blocks until it has metadata, and must not delay the other producers.
    final ExecutorService sender = Executors.newSingleThreadExecutor();
    volatile boolean stopped;

    Clients(String bootstrap, String rack, String name, int partitions) {
        this.name = name;
        producer = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap, "client.id", name),
            new StringSerializer(), new ByteArraySerializer());
        new Thread(() -> consume(bootstrap, rack, partitions)).start();
    }

    void event(String text) {
        System.out.println("> " + name + " " + text.replace('\n', ' '));
    }

    void consume(String bootstrap, String rack, int partitions) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "client.id", name + "-consumer",
            "client.rack", rack, "auto.offset.reset", "none");
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            var all = IntStream.range(0, partitions).mapToObj(p -> new TopicPartition(name, p)).toList();
            consumer.assign(all);
            all.forEach(p -> consumer.seek(p, 0));
            while (!stopped) {
                for (var r : consumer.poll(Duration.ofMillis(100))) {
                    event("read " + r.partition() + " " + r.offset() + " " + HEX.formatHex(r.value()));
                }
            }
        } catch (RuntimeException e) {
            event("error the consumer has got " + e);
        }
    }

    void send(String number, int partition, String key, String value) {
        var record = new ProducerRecord<>(name, partition, key.equals("null") ? null : key, HEX.parseHex(value));
        sender.execute(() -> {
            try {
                producer.send(record, (stored, e) ->
                    event(e == null ? "acked " + number + " " + stored.offset() : "failed " + number + " " + e));
            } catch (RuntimeException e) {
                event("failed " + number + " " + e);
            }
        });
    }

    void stop() {
        stopped = true;
        sender.shutdownNow();
        producer.close(Duration.ZERO);
    }

    /** The arguments are the bootstrap addresses and the consumers' rack. */
    public static void main(String[] args) throws Exception {
        // On a busy machine, loading the classes takes longer than a record may wait.
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0]);
        new KafkaProducer<>(settings, new StringSerializer(), new ByteArraySerializer()).close();
        new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer()).close();

        Map<String, Clients> running = new HashMap<>();
        var commands = new BufferedReader(new InputStreamReader(System.in));
        System.out.println("ready");
        for (String line; (line = commands.readLine()) != null; ) {
            String[] w = line.split(" ");
            switch (w[0]) {
                case "start" -> running.put(w[1], new Clients(args[0], args[1], w[1], Integer.parseInt(w[2])));
                case "send" -> running.get(w[1]).send(w[2], Integer.parseInt(w[3]), w[4], w[5]);
                default -> running.remove(w[1]).stop();
            }
        }
        Runtime.getRuntime().halt(0);
    }
}
