import org.apache.spark.api.java.function.VoidFunction2;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.streaming.Trigger;

/** A streaming query that reads from its checkpoint to the end of the stream. Spark never commits to Kafka. */
public class Spark {
  static final String LINE = """
      concat_ws('\t', 'event', string(partition), string(offset), string(unix_millis(timestamp)), string(key),
        array_join(transform(headers, header -> header.key || '=' || string(header.value)), ','), string(value))""";

  public static void main(String[] arguments) throws Exception {
    var spark = SparkSession.builder().master("local[1]")
        .config("spark.ui.enabled", false).config("spark.driver.host", System.getenv("HUB_ADDRESS")).getOrCreate();
    var source = spark.readStream().format("kafka")
        .option("subscribe", Reader.TOPIC).option("startingOffsets", "earliest").option("includeHeaders", true);
    if (arguments.length > 0) {
      source.option("maxOffsetsPerTrigger", arguments[0]);
    }
    var settings = Reader.settings();
    // Spark sets these itself.
    settings.remove("group.id");
    settings.remove("auto.offset.reset");
    settings.forEach((name, value) -> source.option("kafka." + name, (String) value));
    VoidFunction2<Dataset<Row>, Long> print =
        (rows, batch) -> rows.collectAsList().forEach(row -> System.out.println(row.getString(0)));
    source.load().selectExpr(LINE).writeStream().foreachBatch(print)
        .option("checkpointLocation", "checkpoint").trigger(Trigger.AvailableNow()).start().awaitTermination();
    spark.stop();
  }
}
