import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.processor.TaskId;
import org.apache.kafka.streams.state.Stores;

/**
 * Instances of a Streams application with group.protocol=streams, and otherwise with the default settings. It counts
 * the keys of a topic in memory. Args: seeds, the topic, its number of partitions, and a directory. Each line of the
 * input is the wanted number of instances. The answer is the number of seconds until they run equal shares of all
 * tasks, or an error.
 */
public class Application {
  static final Deque<KafkaStreams> instances = new ArrayDeque<>();
  static String seeds, topic, dir;
  static int tasks, started;

  /** Gives each task some state, which its next owner must restore. */
  static void fill() {
    Map<String, Object> settings = Map.of("bootstrap.servers", seeds);
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      for (int i = 0; i < 100 * tasks; i++) {
        producer.send(new ProducerRecord<>(topic, "key-" + i, ""));
      }
    }
  }

  static KafkaStreams newInstance() {
    var builder = new StreamsBuilder();
    builder.stream(topic, Consumed.with(Serdes.String(), Serdes.String()))
        .groupByKey()
        .count(Materialized.as(Stores.inMemoryKeyValueStore("counts")));
    var settings = new Properties();
    settings.putAll(Map.of("bootstrap.servers", seeds, "application.id", topic, "group.protocol", "streams",
        "state.dir", Path.of(dir, "instance-" + started++).toString()));
    return new KafkaStreams(builder.build(), settings);
  }

  /** An instance is RUNNING when it has restored the state of all its tasks. */
  static boolean allRun() {
    Set<TaskId> seen = new HashSet<>();
    for (KafkaStreams instance : instances) {
      var own = instance.metadataForLocalThreads().stream().flatMap(t -> t.activeTasks().stream()).toList();
      var state = instance.state();
      if (!state.isRunningOrRebalancing()) {
        throw new IllegalStateException("an instance is " + state);
      }
      if (state != KafkaStreams.State.RUNNING || own.size() < tasks / instances.size()
          || !own.stream().allMatch(task -> seen.add(task.taskId()))) {
        return false;
      }
    }
    return seen.size() == tasks;
  }

  static double resize(int wanted) throws InterruptedException {
    while (instances.size() < wanted) {
      instances.addLast(newInstance());
    }
    long began = System.nanoTime();
    instances.stream().filter(i -> i.state() == KafkaStreams.State.CREATED).forEach(KafkaStreams::start);
    while (instances.size() > wanted) {
      new Thread(instances.removeFirst()::close).start();
    }
    while (!allRun()) {
      if (System.nanoTime() - began > 120e9) {
        throw new IllegalStateException("the tasks do not run after two minutes");
      }
      Thread.sleep(5);
    }
    return (System.nanoTime() - began) / 1e9;
  }

  public static void main(String[] arguments) throws Exception {
    System.getProperties().putIfAbsent("org.slf4j.simpleLogger.defaultLogLevel", "error");
    seeds = arguments[0];
    topic = arguments[1];
    tasks = Integer.parseInt(arguments[2]);
    dir = arguments[3];
    fill();
    var commands = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = commands.readLine()) != null; ) {
      try {
        System.out.println(resize(Integer.parseInt(line)));
      } catch (RuntimeException error) {
        System.out.println(error.toString().replace('\n', ' '));
      }
    }
    Runtime.getRuntime().halt(0);
  }
}
