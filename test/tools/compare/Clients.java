import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * A producer and a consumer of Kafka's own client, with their default settings. One JVM serves all clusters in turn.
 * Each line of the input is a command: "start SEEDS TOPIC SIZE", "count" or "stop". The answer is one line: the numbers
 * of acknowledged and of consumed records, or the first error. "share SEEDS TOPIC GROUP MEMBERS" starts members of a
 * share group instead, which take one record for each poll. A record is acknowledged when its accept is confirmed.
 * "produce SEEDS TOPIC SIZE KEY=VALUE..." starts only a producer, with these settings.
 */
public class Clients {
  final AtomicLong acknowledged = new AtomicLong();
  final AtomicLong consumed = new AtomicLong();
  final AtomicReference<Throwable> failure = new AtomicReference<>();
  volatile boolean stopping;
  final List<Thread> threads = new ArrayList<>();

  void start(String seeds, String topic, int size) {
    Map<String, Object> settings = Map.of("bootstrap.servers", seeds);
    var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    var partitions = consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList();
    consumer.assign(partitions);
    consumer.seekToEnd(partitions);
    partitions.forEach(consumer::position);
    run(() -> {
      try (consumer) {
        while (!stopping) {
          consumed.addAndGet(consumer.poll(Duration.ofMillis(100)).count());
        }
      }
    });
    startProducer(seeds, topic, size, List.of());
  }

  void startProducer(String seeds, String topic, int size, List<String> changes) {
    var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", seeds));
    changes.stream().map(change -> change.split("=", 2)).forEach(pair -> settings.put(pair[0], pair[1]));
    var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    producer.partitionsFor(topic);
    run(() -> produce(producer, topic, size));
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

  void share(String seeds, String topic, String group) {
    Map<String, Object> settings = Map.of(
        "bootstrap.servers", seeds, "group.id", group, "share.acquire.mode", "record_limit", "max.poll.records", 1);
    try (var member = new KafkaShareConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      member.setAcknowledgementCommitCallback((offsets, error) -> {
        if (error == null) {
          offsets.values().forEach(accepted -> acknowledged.addAndGet(accepted.size()));
        } else if (!stopping) {
          failure.compareAndSet(null, error);
        }
      });
      member.subscribe(List.of(topic));
      while (!stopping) {
        int records = member.poll(Duration.ofMillis(100)).count();
        if (records > 1) {
          throw new IllegalStateException("a poll has returned " + records + " records");
        }
        consumed.addAndGet(records);
      }
    }
  }

  void startMembers(String seeds, String topic, String group, int members) {
    for (int i = 0; i < members; i++) {
      run(() -> share(seeds, topic, group));
    }
  }

  void run(Runnable work) {
    var thread = new Thread(work);
    thread.setDaemon(true);
    thread.setUncaughtExceptionHandler((t, error) -> failure.compareAndSet(null, error));
    thread.start();
    threads.add(thread);
  }

  void stop() throws InterruptedException {
    stopping = true;
    for (Thread thread : threads) {
      thread.join();
    }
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
        } else if (words[0].equals("produce")) {
          clients = new Clients();
          var changes = List.of(words).subList(4, words.length);
          clients.startProducer(words[1], words[2], Integer.parseInt(words[3]), changes);
        } else if (words[0].equals("share")) {
          clients = new Clients();
          clients.startMembers(words[1], words[2], words[3], Integer.parseInt(words[4]));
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
