import com.azure.messaging.eventhubs.*;
import com.azure.messaging.eventhubs.models.EventPosition;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicReference;
import reactor.core.publisher.Flux;

/** The Event Hubs client for Java. */
public class Reader extends Adapter {
    private static final Duration REOPEN_DELAY = Duration.ofSeconds(2);

    public static void main(String[] arguments) throws Exception {
        new Reader().serve();
    }

    @Override
    void handle(Request request) {
        var client = new EventHubClientBuilder()
            .connectionString(request.connection_string)
            .consumerGroup(request.name)
            .buildAsyncConsumerClient();
        for (var partition : client.getPartitionIds().toIterable()) follow(client, request.name, partition);
    }

    /** A stream ends when its link does, so this opens the next one after the last event. */
    private static void follow(EventHubConsumerAsyncClient client, String name, String partition) {
        var next = new AtomicReference<>(EventPosition.earliest());
        Flux.defer(() -> client.receiveFromPartition(partition, next.get()))
            .doOnNext(received -> {
                next.set(EventPosition.fromSequenceNumber(received.getData().getSequenceNumber()));
                emit("read", name, received.getData().getBodyAsString());
            })
            .doOnError(error -> emit("status", name, describe(error)))
            .onErrorComplete()
            .doOnComplete(() -> emit("reopened", name, ""))
            .repeatWhen(ends -> ends.delayElements(REOPEN_DELAY))
            .subscribe();
    }
}
