// A thermostat: uploads FILE, sends telemetry, follows its twin, and handles messages and methods until Ctrl-C.
// Usage: java Device.java [MQTT|MQTT_WS|AMQPS|AMQPS_WS] [FILE]
import com.microsoft.azure.sdk.iot.device.*;
import com.microsoft.azure.sdk.iot.device.exceptions.IotHubClientException;
import com.microsoft.azure.sdk.iot.device.twin.*;
import java.net.http.*;
import java.nio.file.Path;
import java.util.Map;
import java.util.concurrent.*;

public class Device {
    public static void main(String[] args) throws Exception {
        var protocol = IotHubClientProtocol.valueOf(args.length > 0 ? args[0] : "MQTT");
        var client = new DeviceClient(System.getenv("DEVICE_CONNECTION_STRING"), protocol);
        // The SDK calls handlers on threads of its own; the main loop applies their changes.
        var changes = new LinkedBlockingQueue<TwinCollection>();
        client.setMessageCallback((message, context) -> {
            System.out.println("message " + new String(message.getBytes()));
            return IotHubMessageResult.COMPLETE;
        }, null);
        client.open(true);
        client.subscribeToMethods((name, payload, context) -> {
            System.out.println("method " + name);
            return name.equals("reboot")
                ? new DirectMethodResponse(200, Map.of("rebooting", true))
                : new DirectMethodResponse(404, Map.of("error", "unknown method"));
        }, null);
        // Subscribe before reading the twin, so that no change falls between the two.
        client.subscribeToDesiredProperties((twin, context) -> changes.add(twin.getDesiredProperties()), null);
        int interval = applyDesired(client, retry(() -> client.getTwin(5000)).getDesiredProperties());
        if (args.length > 1) upload(client, Path.of(args[1]));

        while (true) {
            sendTemperature(client, 21.5);
            var patch = changes.poll(interval, TimeUnit.SECONDS);
            if (patch != null && patch.containsKey("interval")) interval = applyDesired(client, patch);
        }
    }

    static void sendTemperature(DeviceClient client, double temperature) throws Exception {
        var message = new Message("{\"temperature\": " + temperature + "}");
        message.setContentType("application/json");
        message.setContentEncoding("utf-8");
        message.setProperty("room", "kitchen");
        client.sendEvent(message); // returns when the message is durable
        System.out.println("sent " + temperature);
    }

    static int applyDesired(DeviceClient client, TwinCollection desired) throws Exception {
        int interval = desired.get("interval") instanceof Number seconds ? seconds.intValue() : 5;
        var reported = new TwinCollection();
        reported.put("interval", interval);
        retry(() -> client.updateReportedProperties(reported, 5000));
        System.out.println("interval " + interval);
        return interval;
    }

    // On a busy machine, version 2.5.0 of the SDK sometimes misses the response to a twin request.
    static <T> T retry(Callable<T> request) throws Exception {
        for (int attempt = 1; ; attempt++) {
            try {
                return request.call();
            } catch (IotHubClientException error) {
                if (attempt == 5 || !error.isRetryable()) throw error;
            }
        }
    }

    static void upload(DeviceClient client, Path file) throws Exception {
        var target = client.getFileUploadSasUri(new FileUploadSasUriRequest(file.getFileName().toString()));
        var put = HttpRequest.newBuilder(target.getBlobUri())
            .header("x-ms-blob-type", "BlockBlob")
            .PUT(HttpRequest.BodyPublishers.ofFile(file))
            .build();
        int status = HttpClient.newHttpClient().send(put, HttpResponse.BodyHandlers.discarding()).statusCode();
        client.completeFileUpload(new FileUploadCompletionNotification(target.getCorrelationId(), status == 201));
        System.out.println((status == 201 ? "uploaded " : "could not upload ") + target.getBlobName());
    }
}
