import static org.junit.jupiter.api.Assertions.assertEquals;

import chronik.junit.Chronik;
import chronik.junit.Target;
import java.time.Duration;
import java.util.*;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;
import org.junit.jupiter.api.*;
import org.junit.jupiter.api.extension.RegisterExtension;

class FailoverTest {
  @RegisterExtension static final Chronik chronik = new Chronik();

  @Test
  @Timeout(120)
  void noOrderIsLostWhenTheLeaderDies() throws Exception {
    var orders = IntStream.range(0, 20).mapToObj(number -> "order " + number).toList();
    var config = new HashMap<String, Object>(Map.of("bootstrap.servers", chronik.bootstrap()));

    try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
      for (int number = 0; number < orders.size(); number++) {
        if (number == 10) chronik.kill(Target.leader("orders"));
        if (number == 15) chronik.failNext("Produce", "NOT_ENOUGH_REPLICAS");
        producer.send(new ProducerRecord<>("orders", orders.get(number))).get();
      }
    }
    chronik.assertFired();

    var read = new ArrayList<String>();
    config.putAll(Map.of("group.id", "billing", "auto.offset.reset", "earliest"));
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of("orders"));
      while (read.size() < orders.size()) {
        consumer.poll(Duration.ofSeconds(1)).forEach(record -> read.add(record.value()));
      }
    }
    assertEquals(orders, read);
  }
}
