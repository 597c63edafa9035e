import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.avro.AvroSchema;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.SchemaRegistryClient;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.entities.SchemaReference;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.exceptions.RestClientException;
import org.apache.flink.avro.shaded.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.avro.shaded.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.avro.shaded.org.apache.avro.Schema;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericDatumReader;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericDatumWriter;
import org.apache.flink.avro.shaded.org.apache.avro.io.DecoderFactory;
import org.apache.flink.avro.shaded.org.apache.avro.io.EncoderFactory;
import org.apache.flink.formats.avro.registry.confluent.ConfluentSchemaRegistryCoder;

/** Confluent's Java client as Flink uses it, with Avro. program_test.go describes the commands and answers. */
public class Client {
    static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] args) throws Exception {
        var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            System.out.writeBytes(JSON.writeValueAsBytes(answer(JSON.readTree(line))));
            System.out.println();
        }
    }

    static Map<String, Object> answer(JsonNode command) {
        var urls = new ArrayList<String>();
        command.get("urls").forEach(url -> urls.add(url.asText()));
        var registry = new CachedSchemaRegistryClient(urls, 100);
        try {
            if (command.has("bytes")) {
                return Map.of("value", read(registry, command.get("bytes").binaryValue()));
            }
            return Map.of("bytes", write(registry, command));
        } catch (RestClientException e) {
            return Map.of("error", e.toString(), "status", e.getStatus());
        } catch (Exception e) {
            return Map.of("error", e + ", caused by " + e.getCause());
        }
    }

    static byte[] write(SchemaRegistryClient registry, JsonNode command) throws Exception {
        String subject = command.get("topic").asText() + "-value";
        String name = command.get("importName").asText();
        var imported = new AvroSchema(command.get("importText").asText());
        registry.register(name, imported);
        var references = List.of(new SchemaReference(name, name, registry.getVersion(name, imported)));
        var order = new AvroSchema(command.get("text").asText(), references, Map.of(name, imported.toString()), null);

        List<String> reasons = registry.testCompatibilityVerbose(subject, order);
        registry.register(subject, order);
        if (!reasons.isEmpty()) {
            throw new IllegalStateException("the registry accepts a schema that failed its check: " + reasons);
        }

        // The coder registers the schema again, with the import written out. This must not make another version.
        Schema schema = order.rawSchema();
        var out = new ByteArrayOutputStream();
        new ConfluentSchemaRegistryCoder(subject, registry).writeSchema(schema, out);
        var json = DecoderFactory.get().jsonDecoder(schema, command.get("value").toString());
        Object value = new GenericDatumReader<>(schema).read(null, json);
        new GenericDatumWriter<>(schema).write(value, EncoderFactory.get().directBinaryEncoder(out, null));
        return out.toByteArray();
    }

    static JsonNode read(SchemaRegistryClient registry, byte[] bytes) throws Exception {
        var in = new ByteArrayInputStream(bytes);
        Schema schema = new ConfluentSchemaRegistryCoder(registry).readSchema(in);
        Object value = new GenericDatumReader<>(schema).read(null, DecoderFactory.get().binaryDecoder(in, null));
        return JSON.readTree(value.toString());
    }
}
