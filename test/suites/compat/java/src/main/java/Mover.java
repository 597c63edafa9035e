import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The same as mover.py, with Java's client. Arguments: BOOTSTRAP TOPIC [GROUP] */
public class Mover {
    private static final BufferedReader INPUT = new BufferedReader(new InputStreamReader(System.in));

    public static void main(String[] args) {
        if (args.length > 2) {
            consume(args[0], args[1], args[2]);
        } else {
            produce(args[0], args[1]);
        }
    }

    private static void produce(String bootstrap, String topic) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            INPUT.lines().forEach(value -> producer.send(new ProducerRecord<>(topic, value), (at, error) ->
                System.out.println(error != null ? "error " + error : at.partition() + " " + at.offset() + " " + value)));
        }
    }

    private static void consume(String bootstrap, String topic, String group) {
        Map<String, Object> settings =
            Map.of("bootstrap.servers", bootstrap, "group.id", group, "auto.offset.reset", "earliest");
        Thread reader = new Thread(() -> INPUT.lines().count());
        reader.setDaemon(true);
        reader.start();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (reader.isAlive()) {
                for (var r : consumer.poll(Duration.ofMillis(200))) {
                    System.out.println(r.partition() + " " + r.offset() + " " + r.value());
                }
            }
        }
    }
}
