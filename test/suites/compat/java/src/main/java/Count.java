import org.apache.kafka.streams.KafkaStreams;

/**
 * Kafka Streams counts records named PARTITION:NUMBER:... by the last digit of their number, exactly once, until it is killed.
 * Args: bootstrap from to.
 */
public class Count {
    public static void main(String[] args) throws Exception {
        Compat.bootstrap = args[0];
        try {
            KafkaStreams s = WordCount.start(args[1], args[2], args[2], v -> {
                String number = v.split(":", 3)[1];
                return number.substring(number.length() - 1);
            });
            while (s.state() != KafkaStreams.State.ERROR) Thread.sleep(200);
            System.err.println("Streams failed");
        } catch (Throwable e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(1); // other threads may still run
    }
}
