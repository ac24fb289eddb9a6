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
        private final String name;
        private final MessagingClient messages;

        Backend(Request request) throws Exception {
            name = request.name;
            methods = new DirectMethodsClient(request.connection_string);
            twins = new TwinClient(request.connection_string);
            var options = MessagingClientOptions.builder().errorProcessor(this::onError).build();
            var protocol = IotHubServiceClientProtocol.valueOf(request.transport);
            messages = new MessagingClient(request.connection_string, protocol, options);
            messages.open();
        }

        private void onError(ErrorContext error) {
            emit("status", name, describe(error.getIotHubException()) + describe(error.getNetworkException()));
        }

        /** The client never reconnects: its documentation asks the program to open it again. */
        MessagingClient messages() throws Exception {
            if (!messages.isOpen()) {
                emit("reopened", name, "");
                messages.open();
            }
            return messages;
        }
    }
}
