import static chronik.junit.Target.node;
import static org.junit.jupiter.api.Assertions.*;

import chronik.junit.Chronik;
import chronik.junit.ChronikException;
import java.time.Duration;
import java.util.concurrent.*;
import org.junit.jupiter.api.*;
import org.junit.jupiter.api.extension.*;
import org.junit.jupiter.api.parallel.*;

/** Two tests share a cluster, and one ends in the middle of the other. examples/testing.sh gives JUnit the threads. */
@Timeout(180)
class ChronikTestInParallel {
  static final CountDownLatch started = new CountDownLatch(1);
  static final CountDownLatch injected = new CountDownLatch(1);
  static final CountDownLatch ended = new CountDownLatch(1);

  @Order(1) // so it is the last one after a test
  @RegisterExtension
  static final AfterEachCallback signal = context -> ended.countDown();

  @Order(2)
  @RegisterExtension
  static final Chronik chronik = new Chronik();

  @Test
  @Execution(ExecutionMode.CONCURRENT)
  void endsFirst() throws Exception {
    started.countDown();
    injected.await();
    chronik.assertFired(Duration.ZERO);
    chronik.slowDown(node(1), Duration.ofMillis(1));
  }

  @Test
  @Execution(ExecutionMode.CONCURRENT)
  void keepsItsFaults() throws Exception {
    started.await();
    chronik.kill(node(2));
    chronik.failNext("EndTxn", "PRODUCER_FENCED");
    var other = new Thread(() -> chronik.slowDown(node(3), Duration.ofMillis(3)));
    other.start();
    other.join();
    injected.countDown();

    ended.await();
    assertFalse(ChronikTest.run(chronik, "dev ps").contains("slow+1ms"));
    ChronikTest.wantNode(chronik, 2, 2, "dead");
    ChronikTest.wantNode(chronik, 3, 3, "slow+3ms");
    assertThrows(ChronikException.class, () -> chronik.assertFired(Duration.ZERO));
  }

  @AfterAll
  static void noFaultIsLeft() throws Exception {
    for (int id = 1; id <= 3; id++) ChronikTest.wantNode(chronik, id, id, "ready");
    chronik.assertFired(Duration.ZERO);
  }
}
