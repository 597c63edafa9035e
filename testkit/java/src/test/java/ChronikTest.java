import static chronik.junit.Target.coordinator;
import static chronik.junit.Target.leader;
import static chronik.junit.Target.node;
import static org.junit.jupiter.api.Assertions.*;

import chronik.junit.Chronik;
import chronik.junit.ChronikException;
import java.io.*;
import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import org.junit.jupiter.api.*;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;

/** Tests the installed jar. examples/testing.sh runs this in the example's project, with chronik on the PATH. */
@Timeout(180)
class ChronikTest {
  static String run(Chronik cluster, String line) throws Exception {
    var builder = new ProcessBuilder(("chronik " + line).split(" ")).redirectErrorStream(true);
    builder.environment().putAll(cluster.env());
    var process = builder.start();
    var out = new String(process.getInputStream().readAllBytes());
    assertEquals(0, process.waitFor(), out);
    return out;
  }

  static void wantNode(Chronik cluster, int got, int want, String state) throws Exception {
    assertEquals(List.of(want, state), List.of(got, run(cluster, "dev ps").split("\n")[want].split(" +")[2]));
  }

  static void wantError(String text, Executable call) {
    var message = assertThrows(ChronikException.class, call).getMessage();
    assertTrue(message.contains(text), message);
  }

  @Test
  void eachFaultReachesItsNode(@TempDir Path dir) throws Exception {
    var file = Files.writeString(dir.resolve("topics.yaml"), "topics: {orders: {}}");
    try (var c = new Chronik().withApply(file).withSetting("topic.default_partitions", 2)
        .withSetting("cluster.balance_leaders", false).start()) {
      assertEquals(c.env().get("SCHEMA_REGISTRY_URL"), c.registry());
      run(c, "group reset billing --topic orders --to earliest --create --yes");
      int next = c.moveCoordinator("billing");
      wantNode(c, c.moveCoordinator("billing", next), next, "ready");
      wantNode(c, c.slowDown(coordinator("billing"), Duration.ofMillis(7)), next, "slow+7ms");
      c.heal(next);
      next = c.moveLeader("orders", 0) % 3 + 1;
      wantNode(c, c.moveLeader("orders", 1, next), next, "ready");
      wantNode(c, c.kill(leader("orders", 1)), next, "dead");
      wantNode(c, c.restart(node(c.wipe(next))), next, "ready");
      wantNode(c, c.cutOff(node(next)), next, "cut-off");
      wantNode(c, c.cutOffWithClients(node(next)), next, "cut-off+clients");
      c.heal();
      wantNode(c, c.freeze(node(next)), next, "frozen");
      c.failNext("Produce", "INVALID_RECORD", 2);
      var answer = run(c, "dev fail-next --request Produce --error INVALID_RECORD --json");
      assertTrue(answer.contains("\"waiting\": 3"), answer);
      assertTrue(c.logs(1).contains("\nnode-3.log: "));
    }
  }

  @Test
  void errorsHaveTheTextOfChronik() {
    var c = new Chronik().withNodes(2).withSecure();
    assertThrows(IllegalStateException.class, c::bootstrap);
    try (c) {
      assertTrue(c.start().clientFile().orElseThrow().startsWith(c.dir()));
      assertThrows(IllegalStateException.class, c::withSecure);
      wantError("request \"<Prod\\\"uce>\"", () -> c.failNext("<Prod\"uce>", "INVALID_RECORD"));
      c.kill(node(1));
      wantError("is not ready", () -> c.restart(node(2), Duration.ofMillis(1)));
      Thread.currentThread().interrupt(); // as after a timeout
    }
    assertTrue(Thread.interrupted());
    assertFalse(Files.exists(c.dir()));
    wantError("the cluster is stopped", c::reset);
    wantError("no.such.setting", new Chronik().withSetting("no.such.setting", 1)::start);
    wantError("cannot run ./missing", new Chronik().withProgram(Path.of("./missing"))::start);
  }

  @Test
  void unusedErrorsAreReportedOnce() {
    var stderr = System.err;
    var printed = new ByteArrayOutputStream();
    System.setErr(new PrintStream(printed, true));
    try (var c = new Chronik().withNodes(1).start()) {
      c.failNext("EndTxn", "PRODUCER_FENCED");
      wantError("PRODUCER_FENCED", () -> c.assertFired(Duration.ZERO));
      c.reset();
      c.assertFired();
      c.failNext("Produce", "INVALID_RECORD");
    } finally {
      System.setErr(stderr);
    }
    assertLinesMatch(List.of(".*PRODUCER_FENCED.*", ".*INVALID_RECORD.*"), printed.toString().lines().toList());
  }

  @Test
  void anOldBinaryIsRefused(@TempDir Path dir) throws Exception {
    var program = Files.writeString(dir.resolve("chronik"), "#!/bin/sh\necho {}\nexec sleep 60\n");
    assertTrue(program.toFile().setExecutable(true));
    wantError("too old", new Chronik().withProgram(program)::start);
  }

  /** Starts a cluster, and waits to be killed. */
  public static void main(String[] args) throws Exception {
    System.out.println(new Chronik().withNodes(1).start().dir());
    System.in.read();
  }

  @Test
  void jvmsUnpackAtOnceAndAreKilled(@TempDir Path cache) throws Exception {
    var java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
    var builder = new ProcessBuilder(java, "-cp", System.getProperty("java.class.path"), "ChronikTest");
    builder.environment().put("XDG_CACHE_HOME", cache.toString());
    var jvms = List.of(builder.start(), builder.start(), builder.start());
    for (var jvm : jvms) {
      var line = jvm.inputReader().readLine();
      if (line == null) fail(new String(jvm.getErrorStream().readAllBytes()));
      assertTrue(Files.exists(Path.of(line)));
      jvm.toHandle().destroyForcibly();
      while (Files.exists(Path.of(line))) Thread.sleep(20);
    }
    try (var files = Files.find(cache, 9, (path, attributes) -> attributes.isRegularFile())) {
      assertEquals(List.of("chronik"), files.map(file -> file.getFileName().toString()).toList());
    }
  }

  @Nested
  @TestMethodOrder(MethodOrderer.MethodName.class)
  class Extension {
    @RegisterExtension static final Chronik shared = new Chronik().withNodes(1);
    @RegisterExtension final Chronik own = new Chronik().withNodes(1);
    static List<Path> first;

    @Test
    void first() {
      first = List.of(shared.dir(), own.dir());
      shared.kill(node(1));
    }

    @Test
    void second() throws Exception {
      assertEquals(first.get(0), shared.dir());
      wantNode(shared, 1, 1, "ready");
      assertFalse(Files.exists(first.get(1)));
    }

    @Nested
    class Inner {
      @Test
      void hasTheSharedCluster() {
        shared.heal();
      }
    }

    @AfterAll
    static void outlivesTheInnerClass() {
      shared.heal();
    }
  }

  @AfterAll
  static void theSharedClusterIsGone() {
    if (Extension.first != null) assertFalse(Files.exists(Extension.first.get(0)));
  }
}
