package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import chronik.junit.Chronik;
import chronik.junit.Target;
import java.util.concurrent.*;
import org.junit.jupiter.api.*;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.test.context.*;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.test.context.DynamicPropertyRegistrar;

@SpringBootTest(properties = "spring.kafka.consumer.auto-offset-reset=earliest")
class OrdersTest {
  @TestConfiguration
  static class Kafka {
    @Bean
    Chronik chronik() {
      return new Chronik().start();
    }

    @Bean
    DynamicPropertyRegistrar kafkaProperties(Chronik chronik) {
      return properties -> {
        properties.add("spring.kafka.bootstrap-servers", chronik::bootstrap);
        properties.add("spring.kafka.properties.schema.registry.url", chronik::registry);
      };
    }
  }

  @Autowired @RegisterExtension Chronik chronik;
  @Autowired KafkaTemplate<String, String> template;
  @Autowired Shop shop;

  @Test
  @Timeout(120)
  void theListenerOutlivesTheLeader() throws Exception {
    template.send("orders", "before").get();
    assertEquals("before", shop.billed.take());

    chronik.kill(Target.leader("orders"));
    template.send("orders", "after").get();
    var next = shop.billed.take();
    while (next.equals("before")) next = shop.billed.take(); // the kill may have come before its commit
    assertEquals("after", next);
  }
}

/** Stands for your application. */
@SpringBootApplication
class Shop {
  final BlockingQueue<String> billed = new LinkedBlockingQueue<>();

  @KafkaListener(topics = "orders", groupId = "billing")
  void bill(String order) {
    billed.add(order);
  }
}
