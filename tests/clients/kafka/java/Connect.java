import java.io.FileWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.cli.ConnectStandalone;
import org.apache.kafka.connect.sink.SinkConnector;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;

/** Standalone Kafka Connect, with a sink that prints. */
public class Connect extends SinkConnector {
  public static void main(String[] arguments) throws Exception {
    var worker = Reader.settings();
    Reader.settings().forEach((name, value) -> worker.put("consumer." + name, value));
    for (var part : new String[] {"key", "value", "header"}) {
      worker.put(part + ".converter", "org.apache.kafka.connect.storage.StringConverter");
    }
    worker.put("offset.storage.file.filename", "offsets");
    worker.put("listeners", "http://" + System.getenv("HUB_ADDRESS") + ":0");
    try (var file = new FileWriter("worker.properties")) {
      worker.store(file, null);
    }
    Files.writeString(Path.of("sink.properties"), "name=sink\nconnector.class=Connect\ntopics=" + Reader.TOPIC);
    ConnectStandalone.main(new String[] {"worker.properties", "sink.properties"});
  }

  public static class Print extends SinkTask {
    public void put(Collection<SinkRecord> records) {
      for (var record : records) {
        var headers = new StringJoiner(",");
        record.headers().forEach(header -> headers.add(header.key() + "=" + header.value()));
        System.out.println(Reader.line(
            record.kafkaPartition(), record.kafkaOffset(), record.timestamp(), record.key(), headers, record.value()));
      }
    }

    public String version() { return "1"; }
    public void start(Map<String, String> settings) {}
    public void stop() {}
  }

  public Class<Print> taskClass() { return Print.class; }
  public List<Map<String, String>> taskConfigs(int count) { return List.of(Map.of()); }
  public ConfigDef config() { return new ConfigDef(); }
  public String version() { return "1"; }
  public void start(Map<String, String> settings) {}
  public void stop() {}
}
