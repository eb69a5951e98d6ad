// A Java program that knows nothing of Draft: Kafka's client with the serializers of Spring.
// SpringNeighbour SERVERS OUTPUT INPUT COUNT: writes two orders and a tombstone to OUTPUT. Then it reads
// COUNT records of INPUT, and prints the key and the object of each.
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.LongSerializer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.springframework.kafka.support.serializer.JacksonJsonDeserializer;
import org.springframework.kafka.support.serializer.JacksonJsonSerializer;

public class SpringNeighbour
{
    public record Placed(String id, int cents)
    {
    }
    public record Cancelled(String id)
    {
    }

    public static void main(String[] words) throws Exception
    {
        try (var producer = new KafkaProducer<Long, Object>(
                 Map.of("bootstrap.servers", words[0], "key.serializer", LongSerializer.class,
                        "value.serializer", JacksonJsonSerializer.class))) {
            for (Object value : new Object[] {new Placed("o7", 250), new Cancelled("o7"), null}) {
                producer.send(new ProducerRecord<>(words[1], 7L, value)).get();
            }
        }
        try (var consumer = new KafkaConsumer<String, Object>(
                 Map.of("bootstrap.servers", words[0], "group.id", "spring", "auto.offset.reset",
                        "earliest", "key.deserializer", StringDeserializer.class,
                        "value.deserializer", JacksonJsonDeserializer.class,
                        "spring.json.value.default.type", Placed.class))) {
            consumer.subscribe(List.of(words[2]));
            for (int left = Integer.parseInt(words[3]); left > 0;) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println(record.key() + " " + record.value());
                    left--;
                }
            }
        }
    }
}
