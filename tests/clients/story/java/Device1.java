import static com.google.gson.JsonParser.parseString;

import com.microsoft.azure.sdk.iot.device.*;
import com.microsoft.azure.sdk.iot.device.DeviceTwin.*;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;

/** Devices of the Java SDK 1.x. */
public class Device1 extends Adapter {
    private static final long HTTPS_POLL_MILLIS = 2000;

    private final Map<String, DeviceClient> devices = new ConcurrentHashMap<>();
    private final Map<String, MultiplexingClient> groups = new ConcurrentHashMap<>();

    public static void main(String[] arguments) throws Exception {
        new Device1().serve();
    }

    @Override
    void handle(Request request) throws Exception {
        if (request.op.equals("open")) {
            open(request);
        } else {
            var sent = new CompletableFuture<Void>();
            devices.get(request.device).sendEventAsync(new Message(request.text), completing(sent), null);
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
            var options = MultiplexingClientOptions.builder().sslContext(tls12()).build();
            var group = new MultiplexingClient(request.host, protocol, options);
            group.registerConnectionStatusChangeCallback(reporting(request.name), null);
            group.registerDeviceClients(clients);
            group.open();
            groups.put(request.name, group);
        } else {
            for (var client : clients) client.open();
        }
        if (protocol == IotHubClientProtocol.HTTPS) return;
        var subscriptions = new ArrayList<CompletableFuture<Void>>();
        for (var id : request.devices.keySet()) subscriptions.add(subscribe(id));
        for (var subscription : subscriptions) subscription.get();
    }

    private DeviceClient create(String id, IotHubClientProtocol protocol, Request request) throws Exception {
        var options = new ClientOptions();
        options.setSslContext(tls12());
        var client = new DeviceClient(request.devices.get(id), protocol, options);
        if (request.token_seconds != null) client.setOption("SetSASTokenExpiryTime", request.token_seconds);
        if (protocol == IotHubClientProtocol.HTTPS) client.setOption("SetMinimumPollingInterval", HTTPS_POLL_MILLIS);
        client.registerConnectionStatusChangeCallback(reporting(id), null);
        client.setMessageCallback((message, context) -> {
            emit("message", id, new String(message.getBytes(), StandardCharsets.UTF_8));
            return IotHubMessageResult.COMPLETE;
        }, null);
        devices.put(id, client);
        return client;
    }

    private CompletableFuture<Void> subscribe(String id) throws IOException {
        var methods = new CompletableFuture<Void>();
        var twin = new CompletableFuture<Void>();
        devices.get(id).subscribeToDeviceMethod((method, payload, context) -> {
            emit("method", id, parseString(new String((byte[]) payload, StandardCharsets.UTF_8)).getAsString());
            return new DeviceMethodData(200, "{}");
        }, null, completing(methods), null);
        TwinPropertiesCallback onPatch = (patch, context) -> emit("patch", id, patch.get("story"));
        devices.get(id).startDeviceTwin(completing(twin), null, onPatch, null);
        return CompletableFuture.allOf(methods, twin);
    }

    private static IotHubEventCallback completing(CompletableFuture<Void> future) {
        return (status, context) -> {
            if (status == IotHubStatusCode.OK || status == IotHubStatusCode.OK_EMPTY) future.complete(null);
            else future.completeExceptionally(new IOException(status.toString()));
        };
    }

    private static IotHubConnectionStatusChangeCallback reporting(String name) {
        return (status, reason, error, context) -> emit("status", name, status + " " + reason + " " + describe(error));
    }
}
