package ecosystem;

import java.util.Locale;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;

/**
 * Copies the topic --input to the topic --output and converts the values to upper case. With the property
 * spring.kafka.producer.transaction-id-prefix, Spring runs each call of the listener in a transaction.
 */
@SpringBootApplication
public class UpperCase {
    private final KafkaTemplate<String, String> template;
    private final String output;
    private final Set<String> rolledBack = ConcurrentHashMap.newKeySet();

    UpperCase(KafkaTemplate<String, String> template, @Value("${output}") String output) {
        this.template = template;
        this.output = output;
    }

    /** The first record of each key fails once after its output was written, so that Spring aborts and retries. */
    @KafkaListener(groupId = "spring", topics = "${input}", concurrency = "2")
    void copy(ConsumerRecord<String, String> record) {
        template.send(output, record.key(), record.value().toUpperCase(Locale.ROOT)).join();
        if (rolledBack.add(record.key())) {
            throw new IllegalStateException("deliberate failure for key " + record.key());
        }
    }

    public static void main(String[] args) {
        SpringApplication.run(UpperCase.class, args);
    }
}
