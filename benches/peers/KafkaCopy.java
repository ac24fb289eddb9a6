import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Copies a topic with its partitions, times, keys and headers. Standard input has the properties of the source's
 * consumer. The arguments are the target broker, the topic and the number of its records.
 */
public class KafkaCopy {
    private static final int BATCH_BYTES = 256 << 10;

    public static void main(String[] arguments) throws Exception {
        var source = new Properties();
        source.load(System.in);
        var target = Map.<String, Object>of("bootstrap.servers", arguments[0], "batch.size", BATCH_BYTES, "linger.ms", 1000);
        var topic = arguments[1];
        try (var consumer = new KafkaConsumer<>(source, new ByteArrayDeserializer(), new ByteArrayDeserializer());
                var producer = new KafkaProducer<>(target, new ByteArraySerializer(), new ByteArraySerializer());
                var admin = Admin.create(target)) {
            var partitions = consumer.partitionsFor(topic).stream()
                    .map(info -> new TopicPartition(topic, info.partition()))
                    .toList();
            var copy = new NewTopic(topic, partitions.size(), (short) 1).configs(Map.of("retention.ms", "-1"));
            admin.createTopics(List.of(copy)).all().get();
            // Waits for the leaders.
            for (var partition : partitions) admin.listOffsets(Map.of(partition, OffsetSpec.latest())).all().get();
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            for (long left = Long.parseLong(arguments[2]); left > 0; ) {
                var records = consumer.poll(Duration.ofMinutes(1));
                if (records.isEmpty()) throw new IllegalStateException(left + " records are missing");
                for (var read : records) {
                    producer.send(
                            new ProducerRecord<>(topic, read.partition(), read.timestamp(), read.key(), read.value(), read.headers()),
                            KafkaCopy::exitOnError);
                }
                left -= records.count();
            }
        }
    }

    private static void exitOnError(RecordMetadata stored, Exception error) {
        if (error == null) return;
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
