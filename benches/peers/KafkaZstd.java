import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Produces the lines "KEY VALUE" of standard input with zstd. The arguments are a broker and the batch size. */
public class KafkaZstd {
    public static void main(String[] arguments) throws Exception {
        var settings = Map.<String, Object>of(
                "bootstrap.servers", arguments[0],
                "batch.size", arguments[1],
                "linger.ms", "10000",
                "compression.type", "zstd");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            var results = new BufferedReader(new InputStreamReader(System.in))
                    .lines()
                    .map(line -> line.split(" ", 2))
                    .map(words -> producer.send(new ProducerRecord<>("default", words[0], words[1])))
                    .toList();
            producer.flush();
            for (var result : results) {
                result.get();
            }
        }
    }
}
