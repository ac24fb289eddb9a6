import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.Collector;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.OffsetResetStrategy;

/** A Flink job that reads from its group's commits. With an argument, it ends at the end of the stream. */
public class Flink implements KafkaRecordDeserializationSchema<String> {
  public static void main(String[] arguments) throws Exception {
    var source = KafkaSource.<String>builder()
        .setProperties(Reader.settings())
        .setTopics(Reader.TOPIC)
        .setStartingOffsets(OffsetsInitializer.committedOffsets(OffsetResetStrategy.EARLIEST))
        .setDeserializer(new Flink());
    if (arguments.length > 0) {
      source.setBounded(OffsetsInitializer.latest());
    }
    // Flink commits only at checkpoints.
    var job = StreamExecutionEnvironment.createLocalEnvironment(1).enableCheckpointing(1000);
    job.fromSource(source.build(), WatermarkStrategy.noWatermarks(), "hub").print();
    job.execute();
  }

  public void deserialize(ConsumerRecord<byte[], byte[]> record, Collector<String> lines) {
    lines.collect(Reader.line(record));
  }

  public TypeInformation<String> getProducedType() {
    return Types.STRING;
  }
}
