import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import io.apicurio.registry.serde.avro.NonRecordContainer;
import io.apicurio.registry.utils.converter.avro.AvroData;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.URI;
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Map;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.errors.DataException;
import org.apache.kafka.connect.errors.RetriableException;
import org.apache.kafka.connect.storage.Converter;

/**
 * A small substitute for Confluent's AvroConverter, which is not in Maven Central. It uses the same REST API and the same format:
 * a zero byte, the schema's ID in four bytes, and the Avro data. It has no logins.
 */
public class AvroConverter implements Converter {
    private static final int HEADER_BYTES = 5;
    private static final int TIMEOUT_MS = 10_000;

    private record Version(String subject, org.apache.avro.Schema schema) {}

    private final AvroData avro = new AvroData(100);
    private final ObjectMapper json = new ObjectMapper();
    private final Map<Version, Integer> ids = new HashMap<>();
    private final Map<Integer, org.apache.avro.Schema> schemas = new HashMap<>();
    private String[] registries;
    private String suffix;

    @Override
    public void configure(Map<String, ?> config, boolean isKey) {
        registries = config.get("schema.registry.url").toString().split(",");
        suffix = isKey ? "-key" : "-value";
    }

    @Override
    public byte[] fromConnectData(String topic, Schema connectSchema, Object value) {
        if (value == null) {
            return null;
        }
        var schema = avro.fromConnectSchema(connectSchema);
        int id = ids.computeIfAbsent(new Version(topic + suffix, schema), version ->
            request("/subjects/" + version.subject() + "/versions", Map.of("schema", schema.toString())).get("id").asInt());
        var datum = avro.fromConnectData(connectSchema, value);
        if (datum instanceof NonRecordContainer<?> container) {
            datum = container.getValue();
        }
        var out = new ByteArrayOutputStream();
        out.writeBytes(ByteBuffer.allocate(HEADER_BYTES).putInt(1, id).array());
        try {
            new GenericDatumWriter<>(schema).write(datum, EncoderFactory.get().directBinaryEncoder(out, null));
        } catch (IOException e) {
            throw new DataException(e);
        }
        return out.toByteArray();
    }

    @Override
    public SchemaAndValue toConnectData(String topic, byte[] bytes) {
        if (bytes == null) {
            return SchemaAndValue.NULL;
        }
        var schema = schemas.computeIfAbsent(ByteBuffer.wrap(bytes).getInt(1), id ->
            new org.apache.avro.Schema.Parser().parse(request("/schemas/ids/" + id, null).get("schema").asText()));
        var decoder = DecoderFactory.get().binaryDecoder(bytes, HEADER_BYTES, bytes.length - HEADER_BYTES, null);
        try {
            return avro.toConnectData(schema, new GenericDatumReader<>(schema).read(null, decoder));
        } catch (IOException e) {
            throw new DataException(e);
        }
    }

    /** Tries each node in turn, with POST if there is a body. If all fail, Connect retries until errors.retry.timeout. */
    private JsonNode request(String path, Object body) {
        var failure = new RetriableException("no registry served " + path);
        for (var registry : registries) {
            try {
                var connection = URI.create(registry + path).toURL().openConnection();
                connection.setConnectTimeout(TIMEOUT_MS);
                connection.setReadTimeout(TIMEOUT_MS);
                if (body != null) {
                    connection.setDoOutput(true);
                    connection.setRequestProperty("Content-Type", "application/vnd.schemaregistry.v1+json");
                    json.writeValue(connection.getOutputStream(), body);
                }
                return json.readTree(connection.getInputStream());
            } catch (IOException e) {
                failure.addSuppressed(e);
            }
        }
        throw failure;
    }
}
