// A Java program that knows nothing of Draft: Kafka's client with the CloudEvents SDK.
// Neighbour SERVERS TOPIC KEYS OURS: writes one event for each key in each mode, then reads the topic
// until it has these and OURS more, and prints each record as a line with tabs.
import io.cloudevents.CloudEvent;
import io.cloudevents.core.builder.CloudEventBuilder;
import io.cloudevents.kafka.CloudEventDeserializer;
import io.cloudevents.kafka.CloudEventSerializer;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.OffsetDateTime;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Neighbour {
    static CloudEvent makeEvent(String mode, int n) {
        CloudEventBuilder event = CloudEventBuilder.v1().withId(mode + n).withSource(URI.create("/java"))
            .withType("order.java").withSubject("k\u00e9y" + n)
            .withTime(OffsetDateTime.parse("2027-01-02T03:04:05.678+01:00"))
            .withExtension("rank", n).withExtension("urgent", true)
            .withExtension("traceparent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01");
        return switch (n % 3) {
            case 0 -> event.withData("application/json", "{\"n\":1}".getBytes(StandardCharsets.UTF_8)).build();
            case 1 -> event.withData("application/octet-stream", new byte[] {0, -1}).build();
            default -> event.withData("text/plain", "a \"b\"".getBytes(StandardCharsets.UTF_8)).build();
        };
    }

    static void write(String servers, String topic, String mode, int keys) throws Exception {
        Map<String, Object> settings = new HashMap<>(Map.of(
            "bootstrap.servers", servers, "key.serializer", StringSerializer.class,
            "value.serializer", CloudEventSerializer.class, CloudEventSerializer.ENCODING_CONFIG, mode));
        if (mode.equals("STRUCTURED")) {
            settings.put(CloudEventSerializer.EVENT_FORMAT_CONFIG, "application/cloudevents+json");
        }
        try (var producer = new KafkaProducer<String, CloudEvent>(settings)) {
            for (int n = 0; n < keys; n++) {
                CloudEvent event = makeEvent(mode, n);
                producer.send(new ProducerRecord<>(topic, event.getSubject(), event)).get();
            }
        }
    }

    public static void main(String[] words) throws Exception {
        int keys = Integer.parseInt(words[2]);
        write(words[0], words[1], "BINARY", keys);
        write(words[0], words[1], "STRUCTURED", keys);
        try (var consumer = new KafkaConsumer<>(
                 Map.of("bootstrap.servers", words[0], "group.id", "java", "auto.offset.reset", "earliest"),
                 new StringDeserializer(), new CloudEventDeserializer())) {
            consumer.subscribe(List.of(words[1]));
            for (int left = 2 * keys + Integer.parseInt(words[3]); left > 0;) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    CloudEvent e = record.value();
                    var trace = record.headers().lastHeader("traceparent");
                    System.out.println(String.join("\t", "" + e.getSource(), record.key(),
                        "" + record.partition(), e.getId(), e.getType(), e.getSubject(),
                        "" + e.getTime().toInstant().toEpochMilli(), e.getDataContentType(),
                        HexFormat.of().formatHex(e.getData().toBytes()), "" + e.getExtension("rank"),
                        "" + e.getExtension("traceparent"), trace != null ? new String(trace.value()) : ""));
                    left--;
                }
            }
        }
    }
}
