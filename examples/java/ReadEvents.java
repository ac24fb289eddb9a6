// Prints new events until Ctrl-C. With the argument `earliest` it begins at the oldest one.
import com.azure.messaging.eventhubs.*;
import com.azure.messaging.eventhubs.models.EventPosition;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicReference;
import reactor.core.publisher.Flux;
import reactor.util.retry.Retry;

public class ReadEvents {
    public static void main(String[] args) {
        var start = args.length > 0 && args[0].equals("earliest") ? EventPosition.earliest() : EventPosition.latest();
        try (var client = new EventHubClientBuilder()
                .connectionString(System.getenv("EVENTS_CONNECTION_STRING"))
                .consumerGroup(System.getenv().getOrDefault("CONSUMER_GROUP", "$Default"))
                .buildAsyncConsumerClient()) {
            client.getPartitionIds().flatMap(partition -> follow(client, partition, start)).blockLast();
        }
    }

    // The client ends its stream when it loses its node, so resume after the last event.
    static Flux<?> follow(EventHubConsumerAsyncClient client, String partition, EventPosition start) {
        var next = new AtomicReference<>(start);
        return Flux.defer(() -> client.receiveFromPartition(partition, next.get()))
            .doOnNext(received -> {
                var event = received.getData();
                System.out.printf("%s/%d %s %s%n", partition, event.getSequenceNumber(),
                    event.getSystemProperties().get("iothub-connection-device-id"), event.getBodyAsString());
                next.set(EventPosition.fromSequenceNumber(event.getSequenceNumber()));
            })
            .doOnError(error -> System.err.println(partition + ": " + error.getMessage()))
            .retryWhen(Retry.fixedDelay(Long.MAX_VALUE, Duration.ofSeconds(2)))
            .repeatWhen(ends -> ends.delayElements(Duration.ofSeconds(2)));
    }
}
