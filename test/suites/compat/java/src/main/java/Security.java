import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** One produce request for each case on standard input; see security.py. */
public class Security {
  public static void main(String[] args) throws Exception {
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = in.readLine()) != null; ) {
      System.out.println(produce(line.split(" ")).replace('\n', ' '));
    }
  }

  static String produce(String[] c) {
    Properties p = new Properties();
    p.put("bootstrap.servers", c[0]);
    p.put("security.protocol", c[1]);
    p.put("max.block.ms", "30000");
    if (c[1].startsWith("SASL")) {
      String module = c[2].equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
      p.put("sasl.mechanism", c[2]);
      p.put("sasl.jaas.config", "org.apache.kafka.common.security." + module + " required username=\"" + c[3] + "\" password=\"" + c[4] + "\";");
    }
    if (c[1].endsWith("SSL")) {
      p.put("ssl.truststore.type", "PEM");
      p.put("ssl.truststore.location", c[5]);
    }
    try (KafkaProducer<String, String> producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer())) {
      producer.send(new ProducerRecord<>(c[6], "x")).get();
      return "ok";
    } catch (ExecutionException e) {
      return causes(e.getCause());
    } catch (Exception e) {
      return causes(e);
    }
  }

  static String causes(Throwable e) {
    StringBuilder all = new StringBuilder();
    for (; e != null; e = e.getCause()) {
      all.append(e.getClass().getSimpleName()).append(": ").append(e.getMessage()).append("; ");
    }
    return all.toString();
  }
}
