import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Appends to each line the number of lines so far with the same first word, and writes it to Flink's exactly-once sink.
 * The job runs in a Flink cluster inside this process and continues from the latest checkpoint in DIR.
 *
 * <p>Usage: RunningCount BOOTSTRAP INPUT OUTPUT DIR
 */
public class RunningCount {
    public static void main(String[] args) throws Exception {
        String bootstrap = args[0], input = args[1], output = args[2];
        Path checkpoints = Files.createDirectories(Path.of(args[3], "checkpoints"));

        Configuration config = new Configuration();
        config.setString("parallelism.default", "2");
        config.setString("execution.checkpointing.interval", "2 s");
        config.setString("execution.checkpointing.dir", checkpoints.toUri().toString());
        config.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        latestCheckpoint(checkpoints).ifPresent(p -> config.setString("execution.state-recovery.path", p.toUri().toString()));

        KafkaSource<String> source = KafkaSource.<String>builder()
            .setBootstrapServers(bootstrap)
            .setTopics(input)
            .setGroupId("flink")
            .setStartingOffsets(OffsetsInitializer.earliest())
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        KafkaSink<String> sink = KafkaSink.<String>builder()
            .setBootstrapServers(bootstrap)
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("flink")
            // Flink's default of one hour exceeds the default transaction.max.timeout.ms, in Kafka too.
            .setProperty("transaction.timeout.ms", "900000")
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
                .setTopic(output)
                .setKeySerializationSchema((String line) -> word(line).getBytes(UTF_8))
                .setValueSerializationSchema(new SimpleStringSchema())
                .build())
            .build();

        StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment(config);
        env.fromSource(source, WatermarkStrategy.noWatermarks(), "lines").uid("lines")
            .keyBy(RunningCount::word)
            .map(new Count()).uid("count")
            .sinkTo(sink).uid("counts");
        env.execute("running count");
    }

    static String word(String line) {
        return line.split(" ")[0];
    }

    /** Flink writes _metadata last, so a checkpoint that has this file is complete. */
    static Optional<Path> latestCheckpoint(Path dir) throws IOException {
        try (Stream<Path> files = Files.walk(dir)) {
            return files.filter(p -> p.endsWith("_metadata"))
                .map(Path::getParent)
                .max(Comparator.comparing(p -> Long.parseLong(p.getFileName().toString().substring("chk-".length()))));
        }
    }

    static class Count extends RichMapFunction<String, String> {
        private transient ValueState<Long> seen;

        @Override
        public void open(OpenContext context) {
            seen = getRuntimeContext().getState(new ValueStateDescriptor<>("seen", Types.LONG));
        }

        @Override
        public String map(String line) throws IOException {
            long count = seen.value() == null ? 1 : seen.value() + 1;
            seen.update(count);
            return line + " " + count;
        }
    }
}
