import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.regex.Pattern;

/** A cluster for tests. close() removes it. */
record Chronik(Process process, String bootstrap, String control) implements AutoCloseable {
  static Chronik start() throws IOException {
    var process = new ProcessBuilder("chronik", "dev", "--base-port", "0", "--json")
        .redirectError(ProcessBuilder.Redirect.INHERIT).start();
    var line = process.inputReader().readLine();
    if (line == null) throw new IOException("Chronik has not started: see its message above");
    return new Chronik(process, field(line, "bootstrap"), field(line, "control"));
  }

  private static String field(String json, String name) {
    return Pattern.compile('"' + name + "\":\"(.*?)\"").matcher(json).results().findFirst().orElseThrow().group(1);
  }

  /** Returns when a fault such as "kill?node=2" is in effect. */
  void fault(String fault) throws IOException, InterruptedException {
    var request = HttpRequest.newBuilder(URI.create(control + "/" + fault)).POST(HttpRequest.BodyPublishers.noBody());
    var response = HttpClient.newHttpClient().send(request.build(), HttpResponse.BodyHandlers.ofString());
    if (response.statusCode() >= 400) throw new IOException(response.body());
  }

  @Override
  public void close() throws InterruptedException {
    process.destroy();
    process.waitFor();
  }
}
