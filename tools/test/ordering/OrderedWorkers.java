import java.io.FileOutputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Runs share consumers until it is killed. The arguments are BROKERS TOPIC GROUP WORKERS JOURNAL; see journal.go. */
public final class OrderedWorkers {
    public static void main(String[] args) {
        for (int i = 0; i < Integer.parseInt(args[3]); i++) {
            String name = "java " + i;
            new Thread(() -> {
                try (var journal = new FileOutputStream(args[4], true)) {
                    work(args[0], args[1], args[2], name, journal);
                } catch (Throwable e) {
                    e.printStackTrace();
                    System.exit(1);
                }
            }).start();
        }
    }

    private static void work(String brokers, String topic, String group, String name, FileOutputStream journal) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", brokers, "group.id", group,
            "share.acknowledgement.mode", "explicit", "max.poll.records", 20);
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (true) {
                var records = consumer.poll(Duration.ofSeconds(1));
                if (records.isEmpty()) {
                    continue;
                }
                var received = new StringBuilder(name + " received");
                records.forEach(r -> received.append(' ').append(r.value()));
                write(journal, received);
                Thread.sleep(ThreadLocalRandom.current().nextInt(20));
                var accepting = new StringBuilder(name + " accepting");
                for (var r : records) {
                    boolean fails = r.deliveryCount().orElseThrow() == 1 && ThreadLocalRandom.current().nextInt(20) == 0;
                    consumer.acknowledge(r, fails ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT);
                    if (!fails) {
                        accepting.append(' ').append(r.value());
                    }
                }
                write(journal, accepting); // the acknowledgements are sent by the commit
                var results = consumer.commitSync().values();
                boolean confirmed = !results.isEmpty() && results.stream().allMatch(Optional::isEmpty);
                write(journal, name + (confirmed ? " confirmed" : " refused"));
            }
        }
    }

    /** Appends with one system call, so that the lines of different workers do not mix. */
    private static void write(FileOutputStream journal, CharSequence line) throws IOException {
        journal.write((line + "\n").getBytes(StandardCharsets.UTF_8));
    }
}
