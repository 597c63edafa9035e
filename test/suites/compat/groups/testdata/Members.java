import java.io.*;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.internals.Exit;

/** Consumers of the Java client, and Kafka's tools. program_test.go describes the commands and events. Args: bootstrap. */
public class Members {
    static final PrintStream events = System.out;
    static final Duration POLL = Duration.ofMillis(100);
    static final Set<String> running = ConcurrentHashMap.newKeySet();
    static String bootstrap;

    static void event(String name, String text) { events.println("> " + name + " " + text); }

    static void record(String name, ConsumerRecord<String, String> r) {
        event(name, "record " + r.topic() + "/" + r.partition() + " " + r.offset() + " " + r.value());
    }

    static ConsumerRebalanceListener listener(String name) {
        return new ConsumerRebalanceListener() {
            void report(String verb, Collection<TopicPartition> all) {
                event(name, verb + all.stream().map(p -> " " + p.topic() + "/" + p.partition()).collect(Collectors.joining()));
            }
            public void onPartitionsAssigned(Collection<TopicPartition> all) { report("gets", all); }
            public void onPartitionsRevoked(Collection<TopicPartition> all) { report("gives", all); }
            public void onPartitionsLost(Collection<TopicPartition> all) { report("loses", all); }
        };
    }

    static void consume(String name, String mode, String topic, Properties settings) {
        settings.put("auto.offset.reset", "earliest");
        try (Consumer<String, String> c = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            switch (mode) {
                case "alone" -> c.assign(List.of(new TopicPartition(topic, 0)));
                case "pattern" -> c.subscribe(new SubscriptionPattern(topic), listener(name));
                default -> c.subscribe(List.of(topic), listener(name));
            }
            if (mode.equals("copy")) copy(name, c, settings.getProperty("group.id"));
            while (running.contains(name)) c.poll(POLL).forEach(r -> record(name, r));
        }
    }

    /** Copies the records into the topic with the name of the group, in transactions with their offsets. */
    static void copy(String name, Consumer<String, String> c, String to) {
        try (Producer<String, String> p = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap, "transactional.id", name),
                new StringSerializer(), new StringSerializer())) {
            p.initTransactions();
            while (running.contains(name)) {
                ConsumerRecords<String, String> records = c.poll(POLL);
                if (records.isEmpty()) continue;
                p.beginTransaction();
                try {
                    for (ConsumerRecord<String, String> r : records) p.send(new ProducerRecord<>(to, r.partition(), null, r.value()));
                    p.sendOffsetsToTransaction(records.nextOffsets(), c.groupMetadata());
                    p.commitTransaction();
                    records.forEach(r -> record(name, r));
                } catch (KafkaException e) {
                    System.err.println(name + " aborts: " + e);
                    p.abortTransaction();
                    for (TopicPartition part : records.partitions()) c.seek(part, records.records(part).get(0).offset());
                }
            }
        }
    }

    static void share(String name, String topic, Properties settings) {
        settings.put("share.acknowledgement.mode", "explicit");
        try (ShareConsumer<String, String> c = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            c.subscribe(List.of(topic));
            while (running.contains(name)) {
                for (ConsumerRecord<String, String> r : c.poll(POLL)) {
                    if (r.offset() % 10 == 3 && r.deliveryCount().orElseThrow() == 1) {
                        c.acknowledge(r, AcknowledgeType.RELEASE);
                        continue;
                    }
                    c.acknowledge(r, r.offset() % 10 == 7 ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT);
                    record(name, r);
                }
                if (name.endsWith("1")) c.commitSync(); // the other members acknowledge with their next fetch
            }
        }
    }

    static void start(String name, String mode, String topic, List<String> pairs) {
        Properties settings = new Properties();
        settings.putAll(Map.of("bootstrap.servers", bootstrap, "client.id", name));
        for (String pair : pairs) settings.put(pair.split("=")[0], pair.split("=")[1]);
        running.add(name);
        new Thread(() -> {
            try {
                if (mode.equals("share")) share(name, topic, settings);
                else consume(name, mode, topic, settings);
                event(name, "closed");
            } catch (Throwable e) {
                e.printStackTrace(events);
                event(name, "failed " + e);
            }
        }).start();
    }

    /** Runs a tool as its script does, but in this process. Some tools exit twice, and only the first time counts. */
    static void tool(String name, String main, List<String> args) throws Exception {
        ByteArrayOutputStream output = new ByteArrayOutputStream();
        PrintStream errors = System.err;
        List<String> ends = new ArrayList<>();
        Exit.setExitProcedure((code, message) -> {
            ends.add(code + " " + output.toString(StandardCharsets.UTF_8));
            throw new Error("the tool has ended");
        });
        System.setOut(new PrintStream(output, true, StandardCharsets.UTF_8));
        System.setErr(System.out);
        List<String> all = new ArrayList<>(List.of("--bootstrap-server", bootstrap));
        all.addAll(args);
        try {
            Class.forName("org.apache.kafka.tools." + main).getMethod("main", String[].class).invoke(null, (Object) all.toArray(String[]::new));
            ends.add("0 " + output.toString(StandardCharsets.UTF_8));
        } catch (java.lang.reflect.InvocationTargetException e) {
            ends.add("1 " + output.toString(StandardCharsets.UTF_8) + e.getCause());
        }
        System.setOut(events);
        System.setErr(errors);
        event(name, "printed " + ends.get(0).replace("\n", " | "));
    }

    public static void main(String[] args) throws Exception {
        bootstrap = args[0];
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = commands.readLine()) != null;) {
            List<String> w = List.of(line.split(" "));
            switch (w.get(0)) {
                case "start" -> start(w.get(1), w.get(2), w.get(3), w.subList(4, w.size()));
                case "stop" -> running.remove(w.get(1));
                case "tool" -> tool(w.get(1), w.get(2), w.subList(3, w.size()));
                default -> throw new IllegalArgumentException(line);
            }
        }
        Runtime.getRuntime().halt(0);
    }
}
