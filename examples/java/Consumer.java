import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints the records of the topic "orders" until Ctrl-C. */
public class Consumer {
  public static void main(String[] args) throws Exception {
    System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "warn");
    var config = new Properties();
    config.put("bootstrap.servers", System.getenv().getOrDefault("CHRONIK_BOOTSTRAP", "127.0.0.1:9092"));
    config.put("group.id", "billing"); // the cluster remembers how far this group has read
    config.put("auto.offset.reset", "earliest"); // a new group begins at the first record

    var closed = new CompletableFuture<Void>();
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      // Ctrl-C interrupts poll(), and waits until the consumer is closed.
      Runtime.getRuntime().addShutdownHook(new Thread(() -> {
        consumer.wakeup();
        closed.join();
      }));
      consumer.subscribe(List.of("orders"));
      while (true) {
        for (var record : consumer.poll(Duration.ofSeconds(1))) {
          System.out.printf("%s: %s%n", record.key(), record.value());
        }
      }
    } catch (WakeupException stopped) {
      // The consumer is closed: it has committed its offsets and left the group.
    } finally {
      closed.complete(null);
    }
  }
}
