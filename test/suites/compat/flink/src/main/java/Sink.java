import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.LongStream;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Flink copies a topic with its exactly-once sink: each checkpoint of the job commits a transaction. A node is killed.
 * Later the job fails, and continues from its last checkpoint. Then it commits the transactions of that checkpoint with
 * the producer id and epoch of the earlier producer. It runs once with each way to name transactions, because they use
 * different requests.
 *
 * <p>Run it with 'chronik dev run'. Argument: the program chronik.
 */
public class Sink {
  static final String BOOTSTRAP = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
  static final List<Long> RECORDS = LongStream.range(0, 3000).boxed().toList();
  static final AtomicLong calls = new AtomicLong();
  static String program;

  static String slowly(String value) throws Exception {
    Thread.sleep(2); // so that there are some checkpoints
    long n = calls.incrementAndGet();
    if (n == RECORDS.size() / 3) {
      dev("kill", "1");
    }
    if (n == RECORDS.size() * 2 / 3) {
      throw new IllegalStateException("the job fails once");
    }
    return value;
  }

  static void dev(String... args) throws Exception {
    ProcessBuilder command = new ProcessBuilder(program, "dev").redirectError(ProcessBuilder.Redirect.INHERIT);
    command.command().addAll(List.of(args));
    if (command.start().waitFor() != 0) {
      throw new AssertionError(command.command() + " has failed");
    }
  }

  public static void main(String[] args) throws Exception {
    program = args[0];
    create("in");
    try (var p = new KafkaProducer<>(Map.of("bootstrap.servers", BOOTSTRAP),
        new StringSerializer(), new StringSerializer())) {
      RECORDS.forEach(n -> p.send(new ProducerRecord<>("in", n.toString(), n.toString())));
    }

    for (TransactionNamingStrategy naming : TransactionNamingStrategy.values()) {
      String topic = naming.name();
      create(topic);
      calls.set(0);
      copy(topic, naming);
      dev("reset");

      List<Long> got = committed(BOOTSTRAP, topic);
      if (!got.equals(RECORDS)) {
        throw new AssertionError(topic + ": records are missing or doubled: " + got);
      }
      System.out.println("ok   flink, " + naming + ": " + got.size() + " records exactly once, after two faults");
    }
  }

  static void create(String topic) throws Exception {
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", BOOTSTRAP))) {
      admin.createTopics(List.of(new NewTopic(topic, 3, (short) -1))).all().get();
    }
  }

  static void copy(String topic, TransactionNamingStrategy naming) throws Exception {
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment(Configuration.fromMap(Map.of(
        "restart-strategy.type", "fixed-delay", "restart-strategy.fixed-delay.attempts", "3",
        "restart-strategy.fixed-delay.delay", "100 ms", "parallelism.default", "1",
        "jobmanager.bind-host", "127.0.0.1", "taskmanager.bind-host", "127.0.0.1", "rest.bind-address", "127.0.0.1")));
    env.enableCheckpointing(300);

    KafkaSource<String> source = KafkaSource.<String>builder()
        .setBootstrapServers(BOOTSTRAP)
        .setTopics("in")
        .setGroupId(topic)
        .setBounded(OffsetsInitializer.latest())
        .setValueOnlyDeserializer(new SimpleStringSchema())
        .build();
    KafkaSink<String> sink = KafkaSink.<String>builder()
        .setBootstrapServers(BOOTSTRAP)
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .setTransactionalIdPrefix(topic)
        .setTransactionNamingStrategy(naming)
        .setProperty("transaction.timeout.ms", "60000") // Flink's default of an hour is above the limit, as in Kafka
        .setRecordSerializer(KafkaRecordSerializationSchema.builder()
            .setTopic(topic).setValueSerializationSchema(new SimpleStringSchema()).build())
        .build();
    env.fromSource(source, WatermarkStrategy.noWatermarks(), "in").map(Sink::slowly).returns(String.class).sinkTo(sink);
    env.execute(topic);
  }

  /** Returns the committed records of a topic, sorted. */
  static List<Long> committed(String bootstrap, String topic) {
    List<Long> got = new ArrayList<>();
    try (KafkaConsumer<String, String> c = new KafkaConsumer<>(
        Map.of("bootstrap.servers", bootstrap, "isolation.level", "read_committed", "auto.offset.reset", "earliest"),
        new StringDeserializer(), new StringDeserializer())) {
      List<TopicPartition> parts = c.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList();
      c.assign(parts);
      Map<TopicPartition, Long> ends = c.endOffsets(parts);
      while (parts.stream().anyMatch(p -> c.position(p) < ends.get(p))) {
        c.poll(Duration.ofMillis(200)).forEach(r -> got.add(Long.parseLong(r.value())));
      }
    }
    Collections.sort(got);
    return got;
  }
}
