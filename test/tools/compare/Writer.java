import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** A producer with all defaults. degraded_clients.go describes its input and its output. */
public class Writer {
    public static void main(String[] args) throws Exception {
        String topic = args[0];
        int size = Integer.parseInt(args[1]);
        var in = new BufferedReader(new InputStreamReader(System.in));
        KafkaProducer<String, String> producer = null;
        for (String line; (line = in.readLine()) != null; ) {
            String[] words = line.split(" ");
            switch (words[0]) {
                case "open" -> producer = new KafkaProducer<>(
                    Map.<String, Object>of("bootstrap.servers", words[1]), new StringSerializer(), new StringSerializer());
                case "close" -> producer.close(Duration.ZERO);
                default -> {
                    String value = " ".repeat(size - words[0].length()) + words[0];
                    producer.send(new ProducerRecord<>(topic, Integer.valueOf(words[1]), null, value),
                        (stored, error) -> System.out.println(words[0] + " " + (error == null ? stored.offset() : -1)));
                }
            }
        }
    }
}
