import java.nio.charset.StandardCharsets;
import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.utils.AppInfoParser;

/**
 * The Java client reads a compacted topic from every offset, also from those of removed records. Args: bootstrap, topic, and
 * a file with the output of test/suites/compat/compacted.
 */
public class Compacted {
    /** Returns a record as test/suites/compat/compacted prints it. A tombstone has no value. */
    static String row(ConsumerRecord<String, String> r) {
        return r.offset() + "\t" + r.key() + (r.value() == null ? "" : "\t" + r.value());
    }

    static List<String> read(Consumer<String, String> c, TopicPartition tp, long offset, int count) {
        List<String> got = new ArrayList<>();
        c.seek(tp, offset);
        long end = System.nanoTime() + 60_000_000_000L;
        while (got.size() < count) {
            if (System.nanoTime() > end) throw new AssertionError("the consumer stands still after " + got.size() + " records from offset " + offset + " on");
            for (ConsumerRecord<String, String> r : c.poll(Duration.ofMillis(200))) got.add(row(r));
        }
        return got;
    }

    public static void main(String[] args) throws Exception {
        Compat.bootstrap = args[0];
        TopicPartition tp = new TopicPartition(args[1], 0);
        TreeMap<Long, String> want = new TreeMap<>();
        for (String line : Files.readAllLines(Path.of(args[2]), StandardCharsets.UTF_8)) want.put(Long.parseLong(line.split("\t")[0]), line);
        for (String isolation : List.of("read_uncommitted", "read_committed")) {
            try (Consumer<String, String> c = new KafkaConsumer<>(Compat.props("isolation.level", isolation, "fetch.max.wait.ms", "10"),
                    new StringDeserializer(), new StringDeserializer())) {
                c.assign(List.of(tp));
                List<String> all = read(c, tp, 0, want.size());
                if (!all.equals(new ArrayList<>(want.values()))) throw new AssertionError(isolation + ": read " + all + ", want " + want.values());
                for (long offset = 0; offset <= want.lastKey(); offset++) {
                    String first = read(c, tp, offset, 1).get(0);
                    if (!first.equals(want.ceilingEntry(offset).getValue()))
                        throw new AssertionError(isolation + ": from offset " + offset + " on, the first record is " + first);
                }
            }
        }
        System.out.println("Java client " + AppInfoParser.getVersion() + ", compacted topic: ok");
    }
}
