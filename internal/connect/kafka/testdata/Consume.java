import com.fasterxml.jackson.databind.ObjectMapper;
import io.cloudevents.CloudEvent;
import io.cloudevents.kafka.CloudEventDeserializer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.connect.data.*;
import org.apache.kafka.connect.json.JsonConverter;

/**
 * Reads topics to their end with read_committed and prints a line of JSON for each record. It decodes
 * records with Kafka Connect's JsonConverter or the CloudEvents SDK, and fails on one that they reject
 * or that is not in the partition which Java's producer would choose.
 *
 * <p>Arguments: BROKER, then TOPIC FORMAT for each topic. FORMAT is debezium, schemas, cloudevents or value.
 */
public class Consume {
    static final ObjectMapper JSON = new ObjectMapper();
    static final Map<String, JsonConverter> CONVERTERS = Map.of("debezium", converter(false), "schemas", converter(true));

    public static void main(String[] args) throws Exception {
        try (var all = consumer(args[0], "read_uncommitted"); var committed = consumer(args[0], "read_committed")) {
            for (int i = 1; i < args.length; i += 2) {
                String topic = args[i];
                var partitions = all.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList();
                // The true ends, because the markers of the last transaction are written after its commit returns.
                var ends = all.endOffsets(partitions);
                committed.assign(partitions);
                committed.seekToBeginning(partitions);
                while (partitions.stream().anyMatch(p -> committed.position(p) < ends.get(p))) {
                    for (var record : committed.poll(Duration.ofMillis(50))) {
                        byte[] line = JSON.writeValueAsBytes(decode(record, args[i + 1], partitions.size()));
                        System.out.write(line, 0, line.length);
                        System.out.println();
                    }
                }
            }
        }
    }

    static Map<String, Object> decode(ConsumerRecord<byte[], byte[]> record, String format, int partitions) throws Exception {
        Map<String, Object> out = new HashMap<>(Map.of("topic", record.topic(), "partition", record.partition()));
        switch (format) {
            case "value" -> {
                out.put("key", text(record.key()));
                out.put("op", record.headers().lastHeader("spacegrid-reset") != null ? "m" : record.value() == null ? "tombstone" : "value");
                out.put("value", text(record.value()));
            }
            case "cloudevents" -> {
                CloudEvent event = new CloudEventDeserializer().deserialize(record.topic(), record.headers(), record.value());
                out.put("key", event.getSubject());
                out.put("op", event.getType().equals("spacegrid.partition.reset") ? "m" : event.getType());
                out.put("value", event.getData() == null ? null : text(event.getData().toBytes()));
            }
            default -> {
                JsonConverter converter = CONVERTERS.get(format);
                out.put("key", ((Map<?, ?>) plain(converter.toConnectData(record.topic(), record.key()))).get("id"));
                var envelope = (Map<?, ?>) plain(converter.toConnectData(record.topic(), record.value()));
                out.put("op", envelope == null ? "tombstone" : envelope.get("op"));
                if (envelope != null && envelope.get("after") != null) {
                    out.put("value", JSON.writeValueAsString(new TreeMap<>((Map<?, ?>) envelope.get("after"))));
                }
            }
        }
        // A reset is sent to every partition.
        if (!out.get("op").equals("m") && Utils.toPositive(Utils.murmur2(record.key())) % partitions != record.partition()) {
            throw new IllegalStateException("not in the partition of its key: " + out);
        }
        return out;
    }

    /** Validates Connect's data against its schema, and turns structs into maps. */
    static Object plain(SchemaAndValue data) {
        if (!(data.value() instanceof Struct struct)) {
            return data.value();
        }
        struct.validate();
        Map<String, Object> fields = new HashMap<>();
        for (Field field : struct.schema().fields()) {
            fields.put(field.name(), plain(new SchemaAndValue(field.schema(), struct.get(field))));
        }
        return fields;
    }

    static String text(byte[] bytes) {
        return bytes == null ? null : new String(bytes, StandardCharsets.UTF_8);
    }

    static JsonConverter converter(boolean schemas) {
        JsonConverter converter = new JsonConverter();
        converter.configure(Map.of("schemas.enable", schemas), false);
        return converter;
    }

    static KafkaConsumer<byte[], byte[]> consumer(String broker, String isolation) {
        Map<String, Object> config = Map.of("bootstrap.servers", broker, "isolation.level", isolation, "fetch.max.wait.ms", 50);
        return new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }
}
