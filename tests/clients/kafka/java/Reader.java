import java.io.FileReader;
import java.io.IOException;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Properties;
import java.util.StringJoiner;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import sun.misc.Signal;

/** Kafka's Java consumer, and what the other Java readers share. */
public class Reader implements ConsumerRebalanceListener {
  static final String TOPIC = System.getenv("KAFKA_TOPIC");
  static volatile boolean stopped;

  public static void main(String[] arguments) throws IOException {
    Signal.handle(new Signal("TERM"), signal -> stopped = true);
    var bytes = new ByteArrayDeserializer();
    try (var consumer = new KafkaConsumer<>(settings(), bytes, bytes)) {
      consumer.subscribe(List.of(TOPIC), new Reader());
      while (!stopped) {
        consumer.poll(Duration.ofMillis(200)).forEach(record -> System.out.println(line(record)));
      }
    }
  }

  public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
    partitions.forEach(one -> System.out.println("assigned\t" + System.currentTimeMillis() + "\t" + one.partition()));
  }

  public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
    partitions.forEach(one -> System.out.println("revoked\t" + System.currentTimeMillis() + "\t" + one.partition()));
  }

  static Properties settings() throws IOException {
    var settings = new Properties();
    try (var file = new FileReader("java.properties")) {
      settings.load(file);
    }
    return settings;
  }

  static String line(ConsumerRecord<byte[], byte[]> record) {
    var headers = new StringJoiner(",");
    record.headers().forEach(header -> headers.add(header.key() + "=" + new String(header.value())));
    return line(record.partition(), record.offset(), record.timestamp(), new String(record.key()), headers,
        new String(record.value()));
  }

  static String line(int partition, long offset, long time, Object key, Object headers, Object body) {
    return "event\t" + partition + "\t" + offset + "\t" + time + "\t" + key + "\t" + headers + "\t" + body;
  }
}
