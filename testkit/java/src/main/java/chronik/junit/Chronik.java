package chronik.junit;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.StringJoiner;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * A Kafka-compatible cluster for tests, which fails on request.
 *
 * <pre>{@code @RegisterExtension static final Chronik chronik = new Chronik();}</pre>
 *
 * <p>In a static field, the tests of a class share the cluster, and each test's faults are undone at its end. In an
 * instance field, each test has its own. Without JUnit's help, call {@link #start} and {@link #close}. The cluster and
 * its data also go away when the JVM ends, even if that is killed.
 *
 * <p>A fault returns the id of its node when it is in effect. A {@link ChronikException} says why it is not.
 */
public final class Chronik
    implements AutoCloseable, BeforeAllCallback, BeforeEachCallback, AfterEachCallback, AfterAllCallback {
  /** The addresses of one node. They stay the same when the node starts again. */
  public record Node(int id, String kafka, String admin, String registry) {}

  /** A test that runs. Chronik knows its faults by the key. */
  private record RunningTest(String key, String name, Thread thread) {}

  /** The lowest api_version of "chronik dev" that has all that this package uses. */
  private static final int API_VERSION = 1;
  private static final String WARNING = "chronik: warning: ";

  private final List<String> flags = new ArrayList<>(List.of("dev", "--base-port=0", "--json"));
  private Path program;

  /** The last run, or null before the first. */
  private volatile DevProcess process;
  private volatile boolean running;
  /** The classes and tests that use the cluster. The last one stops it, if the first one has started it. */
  private final Set<String> users = new HashSet<>();
  private boolean startedByJUnit;
  /** The tests among the users, by their unique ids. */
  private final Map<String, RunningTest> tests = new ConcurrentHashMap<>();

  /** Describes a cluster of three nodes on free ports. It does not run yet. */
  public Chronik() {}

  /** Sets the number of nodes. */
  public Chronik withNodes(int count) {
    return configure(() -> flags.add("--nodes=" + count));
  }

  /** Adds a file with topics, schemas and sample records. */
  public Chronik withApply(Path file) {
    return configure(() -> flags.add("--apply=" + file));
  }

  /** Changes a setting of the nodes. */
  public Chronik withSetting(String key, Object value) {
    return configure(() -> flags.add("--set=" + key + "=" + value));
  }

  /** Turns on TLS, authentication and ACLs. */
  public Chronik withSecure() {
    return configure(() -> flags.add("--secure"));
  }

  /** Names the binary. The default is the file in CHRONIK_TEST_BINARY, or else the one in this jar. */
  public Chronik withProgram(Path file) {
    return configure(() -> program = file);
  }

  private synchronized Chronik configure(Runnable change) {
    if (running) throw new IllegalStateException("the cluster runs already: set its options before the start");
    change.run();
    return this;
  }

  /** Starts the cluster unless it runs, and waits until it is ready. */
  public synchronized Chronik start() {
    if (!running) {
      var command = new ArrayList<>(flags);
      command.add(0, (program != null ? program : Binary.find()).toString());
      var run = new DevProcess(command);
      if (!run.addresses.containsKey("api_version") || number(run.addresses, "api_version") < API_VERSION) {
        run.end();
        throw new ChronikException("the chronik binary is too old for this package: replace " + command.get(0)
            + " with that of the package's release");
      }
      process = run;
      running = true;
    }
    return this;
  }

  /** Stops the nodes, removes their data, and prints the warnings. A second call does nothing. */
  @Override
  public void close() {
    stop(callers());
  }

  private synchronized void stop(List<RunningTest> callers) {
    if (!running) return;
    running = false;
    process.stop();
    printWarnings(warnings(), callers);
  }

  /** Returns the value for a client's setting bootstrap.servers. */
  public String bootstrap() {
    return (String) field("bootstrap");
  }

  /** Returns the URL of the schema registry on node 1. */
  public String registry() {
    return (String) field("registry");
  }

  /** Returns the URL of the admin API and the web console. */
  public String admin() {
    return (String) field("admin");
  }

  /** Returns the URL that takes requests for faults. */
  public String control() {
    return (String) field("control");
  }

  /** Returns the directory with the data and the logs of the nodes. */
  public Path dir() {
    return Path.of((String) field("dir"));
  }

  /** Returns the client properties file with the administrator's credentials, if the cluster is secure. */
  public Optional<Path> clientFile() {
    return Optional.ofNullable((String) field("client_file")).map(Path::of);
  }

  /** Returns the nodes in the order of their ids. */
  public List<Node> nodes() {
    return ((List<?>) field("nodes")).stream()
        .map(item -> (Map<?, ?>) item)
        .map(n -> new Node(number(n, "id"), (String) n.get("kafka"), (String) n.get("admin"), (String) n.get("registry")))
        .toList();
  }

  /** Returns the environment variables that "chronik dev run" gives to its command. */
  public Map<String, String> env() {
    var env = new HashMap<String, String>();
    ((Map<?, ?>) field("env")).forEach((name, value) -> env.put((String) name, (String) value));
    return env;
  }

  /** Returns the last lines of "chronik dev" and of each node. */
  public String logs(int lines) {
    var out = new StringJoiner("\n");
    addEnd(out, "chronik dev", started().messages(), lines);
    for (var node : nodes()) {
      var name = "node-" + node.id() + ".log";
      try {
        addEnd(out, name, new String(Files.readAllBytes(dir().resolve(name)), UTF_8), lines);
      } catch (IOException e) {
        // It is gone after close().
      }
    }
    return out.toString();
  }

  private static void addEnd(StringJoiner out, String name, String text, int lines) {
    text.lines().skip(Math.max(0, text.lines().count() - lines)).forEach(line -> out.add(name + ": " + line));
  }

  /** Returns the warnings so far, such as one about an ignored environment variable, or a node that has exited. */
  public List<String> warnings() {
    return started().messages().lines().filter(line -> line.startsWith(WARNING)).toList();
  }

  /** Kills a node with SIGKILL. */
  public int kill(Target node) {
    return fault("kill", node, Map.of());
  }

  /** Starts a node again, and waits up to a minute until it is ready. If it runs, it is killed first. */
  public int restart(Target node) {
    return restart(node, Duration.ofMinutes(1));
  }

  /** Restarts with another limit. A node is ready only with a majority, so do not wait for the first of several. */
  public int restart(Target node, Duration wait) {
    var answer = post("restart", node.parameters, Map.of("wait", wait.toNanos() + "ns"));
    if (wait.toNanos() > 0 && !"true".equals(answer.get("ready"))) {
      throw new ChronikException(
          "restart: node " + answer.get("node") + " has started, but is not ready after " + wait.toMillis() + " ms");
    }
    return number(answer, "node");
  }

  /** Removes the data of a node that was killed. */
  public int wipe(int node) {
    return fault("wipe", Target.node(node), Map.of());
  }

  /** Pauses a node. Its connections stay open, but it does not answer. */
  public int freeze(Target node) {
    return fault("freeze", node, Map.of());
  }

  /** Separates a node from the other nodes. */
  public int cutOff(Target node) {
    return fault("cut-off", node, Map.of());
  }

  /** Separates a node from the other nodes and from its clients. */
  public int cutOffWithClients(Target node) {
    return fault("cut-off", node, Map.of("clients", true));
  }

  /** Delays all that clients and other nodes send to a node. */
  public int slowDown(Target node, Duration delay) {
    return fault("slow-down", node, Map.of("delay", delay.toMillis() + "ms"));
  }

  /** Lets another node lead a partition, and returns its id. */
  public int moveLeader(String topic, int partition) {
    return fault("move-leader", Target.leader(topic, partition), Map.of());
  }

  /** Lets a chosen node lead a partition. */
  public int moveLeader(String topic, int partition, int to) {
    return fault("move-leader", Target.leader(topic, partition), Map.of("to", to));
  }

  /** Lets another node coordinate a group, and returns its id. */
  public int moveCoordinator(String group) {
    return fault("move-coordinator", Target.coordinator(group), Map.of());
  }

  /** Lets a chosen node coordinate a group. */
  public int moveCoordinator(String group, int to) {
    return fault("move-coordinator", Target.coordinator(group), Map.of("to", to));
  }

  /**
   * Lets the next request of a kind fail, on whichever node, without any effect. The arguments are Kafka's names, such
   * as "Produce" and "NOT_ENOUGH_REPLICAS".
   */
  public void failNext(String request, String error) {
    failNext(request, error, 1);
  }

  /** Lets several requests of a kind fail. */
  public void failNext(String request, String error, int count) {
    post("fail-next", Map.of(), Map.of("request", request, "error", error, "count", count));
  }

  /** Throws unless each error of this test's failNext has fired. It waits for up to 10 seconds. */
  public void assertFired() {
    assertFired(Duration.ofSeconds(10));
  }

  /** Asserts that with another limit. */
  public void assertFired(Duration wait) {
    post("assert-fired", Map.of(), Map.of("wait", wait.toNanos() + "ns"));
  }

  /** Undoes freeze, cutOff and slowDown of a node. */
  public void heal(int node) {
    fault("heal", Target.node(node), Map.of());
  }

  /** Heals all nodes, and undoes failNext. The faults of parallel tests stay. */
  public void heal() {
    post("heal", Map.of(), Map.of());
  }

  /**
   * Heals all nodes, starts those that do not run, and waits until they are ready. Topics and records stay. It
   * prints a warning for each injected error that has not fired.
   *
   * <p>The faults of parallel tests stay. While a node has one, this method does not wait.
   */
  public void reset() {
    var callers = callers();
    printWarnings(undo(callers), callers);
  }

  /** Undoes the faults of some tests, or else all faults. It returns the warnings. */
  private List<String> undo(List<RunningTest> owners) {
    var answer = send(owners, "reset", Map.of(), Map.of("quiet", true));
    return ((List<?>) answer.get("warnings")).stream().map(text -> WARNING + text).toList();
  }

  private static void printWarnings(List<String> lines, List<RunningTest> callers) {
    var place = callers.size() == 1 ? " (in " + callers.get(0).name() + ")" : "";
    lines.forEach(line -> System.err.println(line + place));
  }

  /** Returns the test of this thread. Any other thread may work for each test that runs. */
  private List<RunningTest> callers() {
    var all = List.copyOf(tests.values());
    var own = all.stream().filter(test -> test.thread() == Thread.currentThread()).toList();
    return own.isEmpty() ? all : own;
  }

  private int fault(String action, Target node, Map<String, Object> more) {
    return number(post(action, node.parameters, more), "node");
  }

  private Map<?, ?> post(String action, Map<String, Object> target, Map<String, Object> more) {
    return send(callers(), action, target, more);
  }

  private Map<?, ?> send(List<RunningTest> owners, String action, Map<String, Object> target, Map<String, Object> more) {
    var run = started();
    if (!running) throw new ChronikException(action + ": the cluster is stopped");
    var parameters = new HashMap<>(target);
    parameters.putAll(more);
    var keys = owners.stream().map(RunningTest::key).toList();
    if (!keys.isEmpty()) parameters.put("test", String.join(",", keys));
    return run.post(action, parameters);
  }

  private static int number(Map<?, ?> object, String name) {
    return Integer.parseInt((String) object.get(name));
  }

  private Object field(String name) {
    return started().addresses.get(name);
  }

  private DevProcess started() {
    if (process == null) {
      throw new IllegalStateException("the cluster has not started: give its field @RegisterExtension, or call start()");
    }
    return process;
  }

  @Override
  public void beforeAll(ExtensionContext context) {
    enter(context);
  }

  @Override
  public synchronized void beforeEach(ExtensionContext context) {
    enter(context);
    var name = context.getRequiredTestClass().getSimpleName() + "." + context.getRequiredTestMethod().getName();
    tests.put(context.getUniqueId(), new RunningTest(UUID.randomUUID().toString(), name, Thread.currentThread()));
  }

  @Override
  public void afterEach(ExtensionContext context) {
    if (running && context.getExecutionException().isPresent()) {
      System.err.println("The logs of Chronik end with:\n" + logs(10));
    }
    leave(context);
  }

  @Override
  public void afterAll(ExtensionContext context) {
    leave(context);
  }

  private synchronized void enter(ExtensionContext context) {
    if (users.isEmpty()) startedByJUnit = !running;
    start();
    users.add(context.getUniqueId());
  }

  private synchronized void leave(ExtensionContext context) {
    if (!users.remove(context.getUniqueId())) return; // the start has failed, or another extension before it
    var test = tests.remove(context.getUniqueId());
    var ended = test == null ? List.<RunningTest>of() : List.of(test);
    if (users.isEmpty() && startedByJUnit) {
      stop(ended);
    } else if (running && test != null) {
      // Another thread may have caused a fault in the name of a test that was just ending, so the last one undoes all.
      printWarnings(undo(tests.isEmpty() ? List.of() : ended), ended);
    }
  }
}
