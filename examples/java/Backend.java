// A back end: sets a desired property, queues a message and calls a method of the device that it is given.
import com.microsoft.azure.sdk.iot.service.messaging.*;
import com.microsoft.azure.sdk.iot.service.methods.*;
import com.microsoft.azure.sdk.iot.service.twin.*;

public class Backend {
    public static void main(String[] args) throws Exception {
        if (args.length != 1) {
            System.err.println("usage: java Backend.java DEVICE");
            System.exit(2);
        }
        String hub = System.getenv("SERVICE_CONNECTION_STRING"), device = args[0];

        var patch = new Twin(device);
        patch.getDesiredProperties().put("interval", 2);
        new TwinClient(hub).patch(patch);
        System.out.println("desired interval 2");

        var messaging = new MessagingClient(hub, IotHubServiceClientProtocol.AMQPS);
        messaging.open();
        messaging.send(device, new Message("heat")); // returns when the message is durable
        messaging.close();
        System.out.println("queued heat");

        var options = DirectMethodRequestOptions.builder().methodConnectTimeoutSeconds(30).build();
        var response = new DirectMethodsClient(hub).invoke(device, "reboot", options);
        System.out.println("reboot returned " + response.getStatus() + " " + response.getPayloadAsJsonString());
    }
}
