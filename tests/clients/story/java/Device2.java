import com.microsoft.azure.sdk.iot.device.*;
import com.microsoft.azure.sdk.iot.device.twin.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;

/** Devices of the Java SDK 2.x. */
public class Device2 extends Adapter {
    private static final int HTTPS_POLL_MILLIS = 2000;

    private final Map<String, DeviceClient> devices = new ConcurrentHashMap<>();
    private final Map<String, MultiplexingClient> groups = new ConcurrentHashMap<>();

    public static void main(String[] arguments) throws Exception {
        new Device2().serve();
    }

    @Override
    void handle(Request request) throws Exception {
        if (request.op.equals("open")) {
            open(request);
        } else {
            var sent = new CompletableFuture<Void>();
            MessageSentCallback onSent = (message, error, context) -> complete(sent, error);
            devices.get(request.device).sendEventAsync(new Message(request.text), onSent, null);
            sent.get();
        }
    }

    private void open(Request request) throws Exception {
        var protocol = IotHubClientProtocol.valueOf(request.transport);
        var clients = new ArrayList<DeviceClient>();
        for (var id : request.devices.keySet()) clients.add(create(id, protocol, request));
        if (groups.containsKey(request.name)) {
            groups.get(request.name).registerDeviceClients(clients);
        } else if (request.multiplexed) {
            var group = new MultiplexingClient(request.host, protocol);
            group.setConnectionStatusChangeCallback(reporting(request.name), null);
            group.registerDeviceClients(clients);
            group.open(false);
            groups.put(request.name, group);
        } else {
            for (var client : clients) client.open(false);
        }
        if (protocol == IotHubClientProtocol.HTTPS) return;
        var subscriptions = new ArrayList<CompletableFuture<Void>>();
        for (var id : request.devices.keySet()) subscriptions.add(subscribe(id));
        for (var subscription : subscriptions) subscription.get();
    }

    private DeviceClient create(String id, IotHubClientProtocol protocol, Request request) {
        var options = ClientOptions.builder();
        if (request.token_seconds != null) options.sasTokenExpiryTime(request.token_seconds);
        if (protocol == IotHubClientProtocol.HTTPS) options.receiveInterval(HTTPS_POLL_MILLIS);
        var client = new DeviceClient(request.devices.get(id), protocol, options.build());
        client.setConnectionStatusChangeCallback(reporting(id), null);
        client.setMessageCallback((message, context) -> {
            emit("message", id, new String(message.getBytes(), StandardCharsets.UTF_8));
            return IotHubMessageResult.COMPLETE;
        }, null);
        devices.put(id, client);
        return client;
    }

    private CompletableFuture<Void> subscribe(String id) {
        var methods = new CompletableFuture<Void>();
        var patches = new CompletableFuture<Void>();
        devices.get(id).subscribeToMethodsAsync((method, payload, context) -> {
            emit("method", id, payload.getPayload(String.class));
            return new DirectMethodResponse(200, Map.of());
        }, null, (error, context) -> complete(methods, error), null);
        devices.get(id).subscribeToDesiredPropertiesAsync(
            (twin, context) -> emit("patch", id, twin.getDesiredProperties().get("story")), null,
            (error, context) -> complete(patches, error), null);
        return CompletableFuture.allOf(methods, patches);
    }

    private static void complete(CompletableFuture<Void> future, Exception error) {
        if (error == null) future.complete(null);
        else future.completeExceptionally(error);
    }

    private static IotHubConnectionStatusChangeCallback reporting(String name) {
        return change -> emit("status", name,
            change.getNewStatus() + " " + change.getNewStatusReason() + " " + describe(change.getCause()));
    }
}
