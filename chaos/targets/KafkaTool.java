import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.internals.BuiltInPartitioner;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionInfo;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Administers and reads a cluster with Kafka's own clients. Each input line is a command, and is answered by one line
 * of JSON with either `result` or `error`.
 */
public class KafkaTool {
    private final Map<String, Object> settings;
    private final Admin admin;
    private final AtomicLong lastAppendTime = new AtomicLong();

    KafkaTool(String servers) {
        settings = Map.of("bootstrap.servers", servers, "request.timeout.ms", 10_000, "default.api.timeout.ms", 30_000);
        admin = Admin.create(settings);
    }

    public static void main(String[] arguments) throws Exception {
        var tool = new KafkaTool(arguments[0]);
        var json = new ObjectMapper();
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            var answer = new HashMap<String, Object>();
            try {
                Object result = tool.run(line.split(" "));
                answer.put("result", result instanceof KafkaFuture<?> future ? future.get() : result);
            } catch (Exception error) {
                answer.put("error", error.toString());
            }
            System.out.writeBytes(json.writeValueAsBytes(answer));
            System.out.println();
        }
        System.exit(0);
    }

    Object run(String[] words) throws Exception {
        String name = words[1];
        return switch (words[0]) {
            case "topic" -> createTopic(words);
            case "partitions" ->
                admin.createPartitions(Map.of(name, NewPartitions.increaseTo(Integer.parseInt(words[2])))).all();
            case "user" -> createUser(name, words[2]);
            case "allow" -> admin.createAcls(List.of(acl(words))).all();
            case "revoke" -> admin.deleteAcls(List.of(acl(words).toFilter())).all().get().size();
            case "quota" -> setQuota(name, Double.parseDouble(words[2]));
            case "brokers" -> countBrokers(name);
            case "leaders" -> describe(name).stream().map(one -> one.leader() == null ? -1 : one.leader().id()).toList();
            case "in-sync" -> describe(name).stream().mapToInt(one -> one.isr().size()).min().orElse(0);
            case "choose" ->
                BuiltInPartitioner.partitionForKey(name.getBytes(StandardCharsets.UTF_8), Integer.parseInt(words[2]));
            case "produce" -> startProducer(name, words[2]);
            case "produced" -> lastAppendTime.get();
            case "read" -> read(name);
            default -> throw new IllegalArgumentException("there is no command " + words[0]);
        };
    }

    /** `topic NAME PARTITIONS [SETTING=VALUE]…` */
    KafkaFuture<Void> createTopic(String[] words) {
        var configs = new HashMap<String, String>();
        for (String pair : List.of(words).subList(3, words.length)) {
            configs.put(pair.split("=")[0], pair.split("=")[1]);
        }
        return admin.createTopics(List.of(new NewTopic(words[1], Integer.parseInt(words[2]), (short) 3).configs(configs))).all();
    }

    KafkaFuture<Void> createUser(String name, String password) {
        var scram = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096);
        return admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion(name, scram, password))).all();
    }

    /** `allow|revoke USER TOPIC [OPERATION]` */
    static AclBinding acl(String[] words) {
        var operation = words.length > 3 ? AclOperation.valueOf(words[3]) : AclOperation.WRITE;
        return new AclBinding(
            new ResourcePattern(ResourceType.TOPIC, words[2], PatternType.LITERAL),
            new AccessControlEntry("User:" + words[1], "*", operation, AclPermissionType.ALLOW));
    }

    /** A rate of 0 removes the quota. */
    KafkaFuture<Void> setQuota(String user, double bytesPerSecond) {
        var change = new ClientQuotaAlteration.Op("producer_byte_rate", bytesPerSecond == 0 ? null : bytesPerSecond);
        var entity = new ClientQuotaEntity(Map.of(ClientQuotaEntity.USER, user));
        return admin.alterClientQuotas(List.of(new ClientQuotaAlteration(entity, List.of(change)))).all();
    }

    /** Counts the live brokers with a new client, which knows only those that `server` names. */
    static int countBrokers(String server) throws Exception {
        try (var client = Admin.create(Map.<String, Object>of("bootstrap.servers", server))) {
            return client.describeCluster().nodes().get().size();
        }
    }

    List<TopicPartitionInfo> describe(String topic) throws Exception {
        return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions();
    }

    /** Sends four records a second with the key `java` and the producer's default settings, until the tool ends. */
    Object startProducer(String topic, String servers) {
        var producer = new KafkaProducer<>(
            Map.<String, Object>of("bootstrap.servers", servers), new StringSerializer(), new StringSerializer());
        Runnable send = () -> producer.send(new ProducerRecord<>(topic, "java", "{}"), (stored, error) -> {
            if (error == null) {
                lastAppendTime.set(stored.timestamp());
            }
        });
        Executors.newSingleThreadScheduledExecutor().scheduleWithFixedDelay(send, 0, 250, TimeUnit.MILLISECONDS);
        return null;
    }

    /** Returns all records of a topic, each partition's in their order. */
    List<Map<String, Object>> read(String topic) throws Exception {
        var partitions = describe(topic).stream().map(one -> new TopicPartition(topic, one.partition())).toList();
        var records = new ArrayList<Map<String, Object>>();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            var ends = consumer.endOffsets(partitions);
            while (partitions.stream().anyMatch(one -> consumer.position(one) < ends.get(one))) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    var headers = new HashMap<String, String>();
                    record.headers().forEach(one -> headers.put(one.key(), new String(one.value(), StandardCharsets.UTF_8)));
                    records.add(Map.of(
                        "device", record.key(), "body", record.value(), "properties", headers, "partition", record.partition(),
                        "timestamp", record.timestamp(), "leaderEpoch", record.leaderEpoch().orElse(-1)));
                }
            }
        }
        return records;
    }
}
