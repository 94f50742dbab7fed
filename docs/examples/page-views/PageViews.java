import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

/** Reads the topic views, whose values are pages, and writes each page's running total to view-counts. */
public class PageViews {
    public static void main(String[] args) {
        var builder = new StreamsBuilder();
        builder.<String, String>stream("views")
            .groupBy((visitor, page) -> page)
            .count()
            .toStream()
            .mapValues(total -> total.toString())
            .to("view-counts");

        var config = new Properties();
        config.put("application.id", "page-views");
        config.put("bootstrap.servers", System.getenv("MILLRACE_BROKERS"));
        config.put("processing.guarantee", "exactly_once_v2");
        config.put("default.key.serde", Serdes.StringSerde.class);
        config.put("default.value.serde", Serdes.StringSerde.class);
        config.put("state.dir", "state");
        // Without a cache, each view yields one record, so a repeated record is easy to see.
        config.put("statestore.cache.max.bytes", 0);
        // The group waits this long for a killed instance. The default is 45 seconds.
        config.put("consumer.session.timeout.ms", 10000);

        var streams = new KafkaStreams(builder.build(), config);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
