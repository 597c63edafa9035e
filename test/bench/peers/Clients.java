import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * A producer and a consumer of Kafka's own client, with their default settings. One JVM serves all clusters in turn.
 * Each line of the input is a command: "start SEEDS TOPIC SIZE", "count" or "stop". The answer is one line: the numbers
 * of acknowledged and of consumed records, or the first error.
 */
public class Clients {
  final AtomicLong acknowledged = new AtomicLong();
  final AtomicLong consumed = new AtomicLong();
  final AtomicReference<Throwable> failure = new AtomicReference<>();
  volatile boolean stopping;
  Thread producing;
  Thread consuming;

  void start(String seeds, String topic, int size) {
    Map<String, Object> settings = Map.of("bootstrap.servers", seeds);
    var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    var partitions = consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList();
    consumer.assign(partitions);
    consumer.seekToEnd(partitions);
    partitions.forEach(consumer::position);
    consuming = run(() -> {
      try (consumer) {
        while (!stopping) {
          consumed.addAndGet(consumer.poll(Duration.ofMillis(100)).count());
        }
      }
    });
    var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    producer.partitionsFor(topic);
    producing = run(() -> produce(producer, topic, size));
  }

  void produce(KafkaProducer<byte[], byte[]> producer, String topic, int size) {
    var random = new Random();
    var value = new byte[size];
    random.nextBytes(value);
    try (producer) {
      while (!stopping) {
        var key = Long.toString(random.nextLong()).getBytes();
        producer.send(new ProducerRecord<>(topic, key, value), (where, error) -> {
          if (error == null) {
            acknowledged.incrementAndGet();
          } else {
            failure.compareAndSet(null, error);
          }
        });
      }
    }
  }

  Thread run(Runnable work) {
    var thread = new Thread(work);
    thread.setDaemon(true);
    thread.setUncaughtExceptionHandler((t, error) -> failure.compareAndSet(null, error));
    thread.start();
    return thread;
  }

  void stop() throws InterruptedException {
    stopping = true;
    producing.join();
    consuming.join();
  }

  public static void main(String[] arguments) throws Exception {
    var commands = new BufferedReader(new InputStreamReader(System.in));
    var clients = new Clients();
    for (String line; (line = commands.readLine()) != null; ) {
      String[] words = line.split(" ");
      try {
        if (words[0].equals("start")) {
          clients = new Clients();
          clients.start(words[1], words[2], Integer.parseInt(words[3]));
        } else if (words[0].equals("stop")) {
          clients.stop();
        }
      } catch (RuntimeException error) {
        clients.stopping = true;
        clients.failure.compareAndSet(null, error);
      }
      Throwable error = clients.failure.get();
      System.out.println(
          error == null ? clients.acknowledged + " " + clients.consumed : error.toString().replace('\n', ' '));
    }
  }
}
