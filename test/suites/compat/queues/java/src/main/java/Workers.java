import java.io.*;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.zip.CRC32;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.springframework.kafka.core.DefaultShareConsumerFactory;
import org.springframework.kafka.listener.*;

/** Workers with the Java client and with Spring Kafka. workers_test.go describes the arguments, commands and events. */
public class Workers {
    /** If jobs arrive just when a poll follows an empty one, the client fetches twice. So polls seldom end empty here. */
    static final Duration POLL = Duration.ofMinutes(1);
    static String bootstrap, limit;
    static long renewMillis;
    static final Map<String, CountDownLatch> finished = new ConcurrentHashMap<>();

    final String queue, name;
    /** The offsets that this worker has accepted. The client's callback does not tell them from renewed ones. */
    final Set<Long> accepted = ConcurrentHashMap.newKeySet();

    Workers(String queue, String name) {
        this.queue = queue;
        this.name = name;
    }

    void event(String text) { System.out.println("> " + name + " " + text); }

    void begins(ConsumerRecord<String, String> job) {
        CRC32 sum = new CRC32();
        sum.update((job.key() + job.value()).getBytes(StandardCharsets.UTF_8));
        job.headers().forEach(header -> sum.update(header.value()));
        event("begins " + job.offset() + " " + sum.getValue() + " " + job.deliveryCount().orElseThrow());
    }

    static boolean fails(ConsumerRecord<String, String> job) {
        return job.value().equals("fails") && job.deliveryCount().orElseThrow() == 1;
    }

    Map<String, Object> settings() {
        return new HashMap<>(Map.of("bootstrap.servers", bootstrap, "group.id", queue, "client.id", name,
            "key.deserializer", StringDeserializer.class, "value.deserializer", StringDeserializer.class,
            "share.acknowledgement.mode", "explicit", "share.acquire.mode", "record_limit", "max.poll.records", limit));
    }

    AcknowledgementCommitCallback report() {
        return (offsets, error) -> offsets.values().forEach(all -> all.forEach(offset -> {
            boolean wasAccepted = accepted.remove(offset);
            if (error != null) event("refused " + offset + " " + error);
            else if (wasAccepted) event("confirmed " + offset);
        }));
    }

    /** Works on a job until it is done or its lock needs a renewal. Returns whether it is done. */
    boolean work(ConsumerRecord<String, String> job) throws InterruptedException {
        boolean done = !job.value().equals("long") || finished.get(queue).await(renewMillis, TimeUnit.MILLISECONDS);
        if (done) accepted.add(job.offset());
        return done;
    }

    void java() throws InterruptedException {
        ShareConsumer<String, String> consumer = new KafkaShareConsumer<>(settings());
        consumer.setAcknowledgementCommitCallback(report());
        consumer.subscribe(List.of(queue));
        // poll returns the same object again after a renewal, and another one for a new delivery.
        Set<ConsumerRecord<String, String>> renewed = Collections.newSetFromMap(new IdentityHashMap<>());
        while (true) {
            ConsumerRecords<String, String> jobs = consumer.poll(POLL);
            if (!jobs.isEmpty()) event("polled " + jobs.count());
            for (ConsumerRecord<String, String> job : jobs) {
                if (!renewed.remove(job)) begins(job);
            }
            for (ConsumerRecord<String, String> job : jobs) {
                if (fails(job)) {
                    consumer.acknowledge(job, AcknowledgeType.RELEASE);
                    continue;
                }
                boolean done = work(job);
                consumer.acknowledge(job, done ? AcknowledgeType.ACCEPT : AcknowledgeType.RENEW);
                if (!done) renewed.add(job);
            }
            consumer.commitSync();
        }
    }

    void spring() {
        var factory = new DefaultShareConsumerFactory<String, String>(settings()) {
            @Override
            protected ShareConsumer<String, String> createRawConsumer(String group, String id, Map<String, Object> more) {
                return new KafkaShareConsumer<>(settings()) {
                    @Override
                    public ConsumerRecords<String, String> poll(Duration timeout) {
                        // If poll sends a renewal, the client also fetches more jobs, and keeps them until the long
                        // one ends. Their locks expire meanwhile, so they run twice. That is the same with Apache Kafka.
                        commitSync();
                        ConsumerRecords<String, String> jobs = super.poll(POLL);
                        if (!jobs.isEmpty()) event("polled " + jobs.count()); // a listener does not see that
                        return jobs;
                    }
                };
            }
        };
        var properties = new ContainerProperties(queue);
        properties.setGroupId(queue);
        properties.setClientId(name);
        properties.setShareAckMode(ContainerProperties.ShareAckMode.MANUAL);
        properties.setAcknowledgementCommitCallback(report());
        ExecutorService thread = Executors.newSingleThreadExecutor(); // the container sends renewals only between calls
        properties.setMessageListener((AcknowledgingShareConsumerAwareMessageListener<String, String>) (job, ack, c) -> {
            begins(job);
            if (fails(job)) {
                ack.release();
                return;
            }
            thread.execute(failing(() -> {
                while (!work(job)) ack.renew();
                ack.acknowledge();
            }));
        });
        new ShareKafkaMessageListenerContainer<>(factory, properties).start();
    }

    interface Task { void run() throws Exception; }

    Runnable failing(Task task) {
        return () -> {
            try {
                task.run();
            } catch (Throwable e) {
                e.printStackTrace();
                event("failed " + e);
            }
        };
    }

    public static void main(String[] args) throws IOException {
        bootstrap = args[0];
        limit = args[1];
        renewMillis = Long.parseLong(args[2]);
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = commands.readLine()) != null;) {
            String[] words = line.split(" ");
            CountDownLatch end = finished.computeIfAbsent(words[1], queue -> new CountDownLatch(1));
            if (words[0].equals("finish")) {
                end.countDown();
                continue;
            }
            Workers worker = new Workers(words[1], words[2]);
            new Thread(worker.failing(words[3].equals("spring") ? worker::spring : worker::java)).start();
        }
        Runtime.getRuntime().halt(0);
    }
}
