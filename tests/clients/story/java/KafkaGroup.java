import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Kafka's consumer for Java. Each `open` adds a member to a group. */
public class KafkaGroup extends Adapter {
    public static void main(String[] arguments) throws Exception {
        new KafkaGroup().serve();
    }

    @Override
    void handle(Request request) {
        var login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"$ConnectionString\"";
        var settings = new HashMap<String, Object>(request.settings);
        settings.put("sasl.jaas.config", login + " password=\"" + request.connection_string + "\";");
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(request.topic));
        new Thread(() -> follow(consumer, request.name)).start();
    }

    private static void follow(Consumer<String, String> consumer, String name) {
        try {
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    emit("fetched", name, record.partition() + " " + record.offset());
                    emit("read", name, record.value());
                }
                if (!consumer.assignment().isEmpty()) commit(consumer, name);
            }
        } catch (RuntimeException error) {
            emit("fault", name, describe(error));
        }
    }

    private static void commit(Consumer<String, String> consumer, String name) {
        try {
            emitOffsets(name, consumer.committed(consumer.assignment()));
            var positions = new HashMap<TopicPartition, OffsetAndMetadata>();
            for (var partition : consumer.assignment()) {
                positions.put(partition, new OffsetAndMetadata(consumer.position(partition)));
            }
            consumer.commitSync(positions);
            emitOffsets(name, positions);
        } catch (TimeoutException | RebalanceInProgressException error) {
            emit("status", name, describe(error));
        }
    }

    private static void emitOffsets(String name, Map<TopicPartition, OffsetAndMetadata> offsets) {
        offsets.forEach((partition, commit) ->
            emit("committed", name, partition.partition() + " " + (commit == null ? 0 : commit.offset())));
    }
}
