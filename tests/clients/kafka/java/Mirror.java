import java.io.FileWriter;
import java.io.StringReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.connect.mirror.MirrorMaker;

/** MirrorMaker 2 copies the hub to a Kafka broker in this process, and a consumer prints the copy. */
public class Mirror {
  static final String HOST = System.getenv("HUB_ADDRESS");

  public static void main(String[] arguments) throws Exception {
    startBroker();
    startMirror();
    var bytes = new ByteArrayDeserializer();
    Map<String, Object> settings = Map.of("bootstrap.servers", HOST + ":19092", "group.id", "copy",
        "auto.offset.reset", "earliest", "allow.auto.create.topics", false);
    try (var consumer = new KafkaConsumer<>(settings, bytes, bytes)) {
      consumer.subscribe(List.of("hub." + Reader.TOPIC));
      while (true) {
        consumer.poll(Duration.ofSeconds(1)).forEach(record -> System.out.println(Reader.line(record)));
      }
    }
  }

  static void startBroker() throws Exception {
    Files.writeString(Path.of("broker.properties"), """
        node.id=1
        process.roles=broker,controller
        listeners=PLAINTEXT://%1$s:19092,CONTROLLER://%1$s:19093
        controller.listener.names=CONTROLLER
        controller.quorum.voters=1@%1$s:19093
        log.dirs=broker
        offsets.topic.replication.factor=1
        message.max.bytes=8388608
        """.formatted(HOST));
    kafka.tools.StorageTool.execute("format --cluster-id copy --config broker.properties".split(" "), System.err);
    new Thread(() -> kafka.Kafka.main(new String[] {"broker.properties"})).start();
  }

  static void startMirror() throws Exception {
    var settings = new Properties();
    settings.load(new StringReader("""
        clusters=hub,copy
        hub->copy.enabled=true
        copy.bootstrap.servers=%s:19092
        copy.producer.max.request.size=8388608
        offset-syncs.topic.location=target
        sync.topic.acls.enabled=false
        emit.heartbeats.enabled=false
        """.formatted(HOST)));
    for (var topic : List.of("", "offset-syncs.topic.", "checkpoints.topic.", "heartbeats.topic.", "offset.storage.",
        "status.storage.", "config.storage.")) {
      settings.put(topic + "replication.factor", "1");
    }
    Reader.settings().forEach((name, value) -> settings.put("hub." + name, value));
    settings.remove("hub.group.id");
    try (var file = new FileWriter("mirror.properties")) {
      settings.store(file, null);
    }
    new Thread(() -> MirrorMaker.main(new String[] {"mirror.properties"})).start();
  }
}
