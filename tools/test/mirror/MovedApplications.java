import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;

import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.processor.StateRestoreListener;

/**
 * The applications that the scenario move moves. Arguments: bootstrap servers, a directory, and consumer or streams. Each runs
 * until SIGTERM, and exits with status 0 if it has then closed cleanly.
 */
public class MovedApplications {
    private static final CountDownLatch STOPPING = new CountDownLatch(1);

    public static void main(String[] args) {
        Thread main = Thread.currentThread();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            STOPPING.countDown();
            try {
                main.join();
            } catch (InterruptedException e) {
                fail(e);
            }
        }));
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        // A lost offset then shows as duplicates.
        config.put("auto.offset.reset", "earliest");
        // Streams does not leave its group, so the promotion waits this long.
        config.put("session.timeout.ms", 20_000);
        try {
            if (args[2].equals("consumer")) {
                consume(config, args[1]);
            } else {
                count(config, args[1]);
            }
        } catch (Exception e) {
            fail(e);
        }
        Runtime.getRuntime().halt(0);
    }

    private static void fail(Throwable e) {
        e.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    /** Appends each order to a file, and commits with the leader epochs of the records, as a consumer does by default. */
    private static void consume(Properties config, String dir) throws IOException {
        config.put("group.id", "move-readers");
        try (var consumed = new PrintStream(new FileOutputStream(dir + "/consumed", true));
             var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("move-orders"));
            while (STOPPING.getCount() > 0) {
                consumer.poll(Duration.ofMillis(200)).forEach(r -> consumed.print(r.value() + "\n"));
            }
        }
    }

    /** Counts the orders by their remainder, through a repartition topic and in RocksDB. */
    private static void count(Properties config, String dir) throws InterruptedException {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream("move-orders")
            .groupBy((key, order) -> Long.toString(Long.parseLong(order) % 20))
            .count(Materialized.as("counts"))
            .toStream()
            .mapValues(count -> Long.toString(count))
            .to("move-counts");

        config.put("application.id", "move-counter");
        config.put("state.dir", dir + "/state");
        config.put("processing.guarantee", "exactly_once_v2");
        config.put("default.key.serde", Serdes.StringSerde.class);
        config.put("default.value.serde", Serdes.StringSerde.class);
        config.put("commit.interval.ms", 500);
        // Without the cache every update of a count is written.
        config.put("statestore.cache.max.bytes", 0);
        // The default of 10 s is too short for the first transaction on a busy machine.
        config.put("producer.transaction.timeout.ms", 120_000);

        try (KafkaStreams streams = new KafkaStreams(builder.build(), config)) {
            streams.setGlobalStateRestoreListener(new RestoreReport());
            streams.setUncaughtExceptionHandler(e -> {
                fail(e);
                return null;
            });
            streams.start();
            STOPPING.await();
        }
    }

    private static class RestoreReport implements StateRestoreListener {
        private final Map<TopicPartition, Long> starts = new ConcurrentHashMap<>();

        @Override
        public void onRestoreStart(TopicPartition partition, String store, long start, long end) {
            starts.put(partition, start);
        }

        @Override
        public void onBatchRestored(TopicPartition partition, String store, long end, long records) {
            onRestoreEnd(partition, store, records);
        }

        @Override
        public void onRestoreEnd(TopicPartition partition, String store, long records) {
            System.out.println("restored " + records + " records of partition " + partition.partition() + " from offset " + starts.get(partition));
        }
    }
}
