package chronik.junit;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.net.URLEncoder;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.StringJoiner;
import java.util.concurrent.TimeUnit;

/** One run of "chronik dev". It ends by itself, and removes its data, when this JVM ends. */
final class DevProcess {
  private static final int STOP_SECONDS = 60;
  private static final int MAX_MESSAGES = 1 << 20;
  // Chronik's own limits are shorter, so this one ends only the wait for a process that hangs.
  private static final int ANSWER_MILLIS = 300_000;

  /** The line of JSON with the addresses. */
  final Map<?, ?> addresses;

  private final Process process;
  private final StringBuffer messages = new StringBuffer();
  private final Thread reader = new Thread(this::readMessages, "chronik-messages");

  /** Returns when the cluster is ready. */
  DevProcess(List<String> command) {
    try {
      process = new ProcessBuilder(command).start();
    } catch (IOException e) {
      throw new ChronikException("cannot run " + command.get(0), e);
    }
    reader.setDaemon(true);
    reader.start();

    var line = "";
    try {
      line = Objects.requireNonNullElse(process.inputReader(UTF_8).readLine(), "");
      addresses = Json.object(line);
    } catch (IOException | IllegalArgumentException e) {
      end();
      throw new ChronikException("the cluster has not started:\n" + line + messages());
    }
  }

  /** Waits until the nodes and their data are gone. */
  void stop() {
    int code = end();
    if (code != 0) throw new ChronikException("chronik dev has ended with the code " + code + ":\n" + messages());
  }

  /** Returns the end of what the process has written to stderr. */
  String messages() {
    return messages.toString().strip();
  }

  /** Sends a fault, and returns the answer. */
  Map<?, ?> post(String action, Map<String, Object> parameters) {
    var query = new StringJoiner("&");
    parameters.forEach((name, value) -> query.add(name + "=" + URLEncoder.encode(value.toString(), UTF_8)));
    Map<?, ?> answer;
    try {
      var url = URI.create(addresses.get("control") + "/" + action + "?" + query).toURL();
      var http = (HttpURLConnection) url.openConnection(Proxy.NO_PROXY);
      http.setRequestMethod("POST");
      http.setRequestProperty("Connection", "close");
      http.setReadTimeout(ANSWER_MILLIS);
      http.setDoOutput(true);
      http.setFixedLengthStreamingMode(0); // otherwise the JDK repeats a request that got no response
      http.getOutputStream().close();
      try (var body = http.getResponseCode() < 400 ? http.getInputStream() : http.getErrorStream()) {
        answer = Json.object(body == null ? "" : new String(body.readAllBytes(), UTF_8));
      }
    } catch (IOException | IllegalArgumentException e) {
      throw new ChronikException(action + ": no response from chronik dev", e);
    }
    if (answer.containsKey("error")) {
      var hint = answer.containsKey("hint") ? "\n" + answer.get("hint") : "";
      throw new ChronikException(action + ": " + answer.get("error") + hint);
    }
    return answer;
  }

  private void readMessages() {
    try (var in = process.errorReader(UTF_8)) {
      for (String line; (line = in.readLine()) != null; ) {
        messages.append(line).append('\n').delete(0, Math.max(0, messages.length() - MAX_MESSAGES));
      }
    } catch (IOException e) {
      messages.append(e);
    }
  }

  /** Ends the process, and returns its exit code. It also waits in a thread that a timeout has interrupted. */
  int end() {
    process.toHandle().destroy(); // Process.destroy() would close the pipe with the last messages
    var ended = process.onExit().completeOnTimeout(process, STOP_SECONDS, TimeUnit.SECONDS).join();
    if (ended.isAlive()) process.destroyForcibly().onExit().join();
    try {
      reader.join(TimeUnit.SECONDS.toMillis(STOP_SECONDS));
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
    return process.exitValue();
  }
}
