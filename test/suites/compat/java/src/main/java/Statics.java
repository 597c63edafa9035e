import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.serialization.*;

/** The Java client: static members restart one after the other without a rebalance (KIP-345). Args: bootstrap topic. */
public class Statics {
    static final int MEMBERS = 3;

    static Consumer<byte[], byte[]> start(String topic, int i) {
        Consumer<byte[], byte[]> c = new KafkaConsumer<>(Compat.props("group.id", topic, "group.instance.id", "member-" + i,
                "partition.assignment.strategy", CooperativeStickyAssignor.class.getName(), "session.timeout.ms", "30000", "heartbeat.interval.ms", "200"),
                new ByteArrayDeserializer(), new ByteArrayDeserializer());
        c.subscribe(List.of(topic));
        return c;
    }

    /** Polls until the partitions are divided among all, and nothing changes for a second. Returns the assignment of each. */
    static List<Set<?>> settle(List<Consumer<byte[], byte[]>> all) {
        long end = System.currentTimeMillis() + 60_000, since = System.currentTimeMillis();
        String before = "";
        while (System.currentTimeMillis() < end) {
            StringBuilder now = new StringBuilder();
            int partitions = 0;
            for (Consumer<byte[], byte[]> c : all) {
                c.poll(Duration.ofMillis(20));
                partitions += c.assignment().size();
                now.append(c.groupMetadata().generationId()).append(c.assignment());
            }
            if (partitions != 2 * MEMBERS || !now.toString().equals(before)) since = System.currentTimeMillis();
            before = now.toString();
            if (System.currentTimeMillis() - since > 1000) {
                List<Set<?>> assigned = new ArrayList<>();
                for (Consumer<byte[], byte[]> c : all) assigned.add(c.assignment());
                return assigned;
            }
        }
        throw new AssertionError("no stable assignment: " + before);
    }

    public static void main(String[] args) throws Exception {
        Compat.bootstrap = args[0];
        try (Admin admin = Admin.create(Compat.props())) {
            admin.createTopics(List.of(new NewTopic(args[1], 2 * MEMBERS, (short) 3))).all().get();
        }
        List<Consumer<byte[], byte[]>> all = new ArrayList<>();
        for (int i = 0; i < MEMBERS; i++) { // each one joins a group that is stable
            all.add(start(args[1], i));
            settle(all);
        }
        List<Set<?>> assigned = settle(all);
        int generation = all.get(0).groupMetadata().generationId();
        for (int i = 0; i < MEMBERS; i++) {
            all.get(i).close();
            all.set(i, start(args[1], i));
            if (!settle(all).equals(assigned)) throw new AssertionError("member " + i + " changed the assignment");
            for (Consumer<byte[], byte[]> c : all) {
                int now = c.groupMetadata().generationId();
                if (now != generation) throw new AssertionError("member " + i + " caused a rebalance: generation " + now + " after " + generation);
            }
        }
        for (Consumer<byte[], byte[]> c : all) c.close();
        System.out.println("static members (Java client): ok");
    }
}
