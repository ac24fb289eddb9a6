import com.microsoft.azure.sdk.iot.service.messaging.*;
import com.microsoft.azure.sdk.iot.service.methods.*;
import com.microsoft.azure.sdk.iot.service.twin.*;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** Back ends of the Java service SDK 2.x. */
public class Service2 extends Adapter {
    private final Map<String, Backend> backends = new ConcurrentHashMap<>();

    public static void main(String[] arguments) throws Exception {
        new Service2().serve();
    }

    @Override
    void handle(Request request) throws Exception {
        var backend = backends.get(request.name);
        switch (request.op) {
            case "open" -> backends.put(request.name, new Backend(request));
            case "message" -> backend.messages().send(request.device, new Message(request.text));
            case "method" -> {
                var options = DirectMethodRequestOptions.builder().payload(request.text).build();
                backend.methods.invoke(request.device, "story", options);
            }
            case "patch" -> {
                var twin = new Twin(request.device);
                twin.getDesiredProperties().put("story", request.text);
                backend.twins.patch(twin);
            }
            default -> throw new IllegalArgumentException(request.op);
        }
    }

    private static final class Backend {
        final DirectMethodsClient methods;
        final TwinClient twins;
        private final Request open;
        private MessagingClient messages;

        Backend(Request open) throws Exception {
            this.open = open;
            methods = new DirectMethodsClient(open.connection_string);
            twins = new TwinClient(open.connection_string);
            openMessages();
        }

        /** The client never reconnects, and leaves that to the program. */
        synchronized MessagingClient messages() throws Exception {
            if (!messages.isOpen()) {
                emit("reopened", open.name, "");
                openMessages();
            }
            return messages;
        }

        /** Uses a new client: one that has lost its connection keeps its old link, and then times out in `open`. */
        private void openMessages() throws Exception {
            var options = MessagingClientOptions.builder().errorProcessor(this::onError).build();
            var protocol = IotHubServiceClientProtocol.valueOf(open.transport);
            messages = new MessagingClient(open.connection_string, protocol, options);
            messages.open();
        }

        private void onError(ErrorContext error) {
            emit("status", open.name, describe(error.getIotHubException()) + describe(error.getNetworkException()));
        }
    }
}
