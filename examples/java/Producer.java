import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Sends three orders to the topic "orders". */
public class Producer {
  public static void main(String[] args) throws Exception {
    System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "warn");
    var config = new Properties();
    config.put("bootstrap.servers", System.getenv().getOrDefault("CHRONIK_BOOTSTRAP", "127.0.0.1:9092"));

    try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
      for (int number = 1; number <= 3; number++) {
        // Records with the same key go to the same partition, and keep their order.
        var record = new ProducerRecord<>("orders", "ada", "order " + number);
        // get() waits for the answer. To send many records, give send() a callback instead.
        var stored = producer.send(record).get();
        System.out.printf("stored in partition %d at offset %d%n", stored.partition(), stored.offset());
      }
    }
  }
}
