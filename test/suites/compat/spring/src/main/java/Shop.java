import java.io.PrintStream;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.config.ConfigResource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.config.TopicBuilder;
import org.springframework.kafka.core.KafkaTemplate;

/**
 * Two applications of Spring Boot, one after the other. The first has retry topics, and the second has transactions,
 * because Spring does not combine them. A node is killed during each.
 *
 * <p>Run it with 'chronik dev run'. Argument: the program chronik.
 */
public class Shop {
  static final String BOOTSTRAP = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
  static final List<Integer> ORDERS = IntStream.range(0, 300).boxed().toList();
  static String program;

  /** KafkaAdmin creates these topics, and changes them at the second start. */
  @EnableAutoConfiguration
  static class Topics {
    @Bean
    NewTopic orders(@Value("${partitions}") int partitions, @Value("${retention}") String retention) {
      return TopicBuilder.name("orders").partitions(partitions).config("retention.ms", retention).build();
    }

    @Bean
    NewTopic invoices() {
      return TopicBuilder.name("invoices").partitions(3).replicas(3).config("min.insync.replicas", "2").build();
    }
  }

  /** Of each 100 orders, one always fails, and one fails once. */
  static class Shipping {
    static final Set<Integer> tried = ConcurrentHashMap.newKeySet(), shipped = ConcurrentHashMap.newKeySet();
    @Autowired KafkaTemplate<String, String> template;

    @RetryableTopic
    @KafkaListener(topics = "orders", groupId = "shipping")
    public void ship(int order) throws Exception {
      boolean first = tried.add(order);
      if (first && tried.size() == ORDERS.size() / 2) chronik("dev", "kill", "1");
      if (order % 100 == 0 || order % 100 == 1 && first) throw new IllegalStateException("order " + order + " fails");
      shipped.add(order);
    }
  }

  /** Writes an invoice for each order, in a transaction with its offset. One transaction fails after its write. */
  static class Billing {
    static final Set<Integer> tried = ConcurrentHashMap.newKeySet();
    @Autowired KafkaTemplate<String, String> template;

    @KafkaListener(topics = "orders", groupId = "billing")
    public void bill(int order) throws Exception {
      template.send("invoices", "" + order, "" + order).get();
      boolean first = tried.add(order);
      if (first && tried.size() == ORDERS.size() / 2) chronik("dev", "kill", "2");
      if (first && order == 7) throw new IllegalStateException("order 7 fails");
    }
  }

  public static void main(String[] args) throws Exception {
    program = args[0];
    PrintStream out = System.out;
    System.setOut(System.err); // for Spring's log

    try (var app = start(Shipping.class, "partitions=2", "retention=86400000")) {
      checkOrders(2, "86400000");
      ORDERS.forEach(order -> app.getBean(Shipping.class).template.send("orders", "" + order, "" + order));
      await("shipped orders", ORDERS.stream().filter(n -> n % 100 != 0).toList(),
          () -> Shipping.shipped.stream().sorted().toList());
      await("dead letters", List.of(0, 100, 200), () -> read("orders-dlt").stream().distinct().toList());
    }
    chronik("dev", "reset");

    try (var app = start(Billing.class, "partitions=3", "retention=172800000",
        "spring.kafka.producer.transaction-id-prefix=billing-")) {
      checkOrders(3, "172800000");
      await("invoices", ORDERS, () -> read("invoices"));
    }
    await("invoices after the stop", ORDERS, () -> read("invoices"));
    out.println("ok   spring: topics, retries, dead letters and transactions, although nodes were killed");
  }

  static ConfigurableApplicationContext start(Class<?> listener, String... properties) {
    return new SpringApplicationBuilder(Topics.class, listener).properties(properties).properties(
        "spring.kafka.bootstrap-servers=" + BOOTSTRAP,
        "spring.kafka.admin.modify-topic-configs=true",
        "spring.kafka.consumer.auto-offset-reset=earliest",
        "spring.main.banner-mode=off", "logging.level.root=warn").run();
  }

  static void checkOrders(int partitions, String retention) throws Exception {
    ConfigResource orders = new ConfigResource(ConfigResource.Type.TOPIC, "orders");
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", BOOTSTRAP))) {
      await("partitions", partitions,
          () -> admin.describeTopics(List.of("orders")).allTopicNames().get().get("orders").partitions().size());
      await("retention.ms", retention,
          () -> admin.describeConfigs(List.of(orders)).all().get().get(orders).get("retention.ms").value());
    }
  }

  /** Returns the committed numbers of a topic, sorted. */
  static List<Integer> read(String topic) throws Exception {
    return chronik("consume", topic, "--from-beginning", "--exit-at-end", "--isolation", "read_committed")
        .lines().map(Integer::valueOf).sorted().toList();
  }

  static String chronik(String... args) throws Exception {
    ProcessBuilder command = new ProcessBuilder(program).redirectError(ProcessBuilder.Redirect.INHERIT);
    command.command().addAll(List.of(args));
    Process process = command.start();
    String printed = new String(process.getInputStream().readAllBytes());
    if (process.waitFor() != 0) throw new AssertionError(command.command() + " has failed");
    return printed;
  }

  static void await(String what, Object wanted, Callable<Object> got) throws Exception {
    long end = System.nanoTime() + Duration.ofSeconds(90).toNanos();
    for (Object now = got.call(); !now.equals(wanted); now = got.call()) {
      if (System.nanoTime() > end) throw new AssertionError(what + ": " + now + ", want " + wanted);
      Thread.sleep(500);
    }
  }
}
