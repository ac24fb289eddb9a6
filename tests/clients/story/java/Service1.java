import com.microsoft.azure.sdk.iot.service.*;
import com.microsoft.azure.sdk.iot.service.devicetwin.*;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;

/** Back ends of the Java service SDK 1.x. */
public class Service1 extends Adapter {
    private record Backend(ServiceClient messages, DeviceMethod methods, DeviceTwin twins) {}

    private final Map<String, Backend> backends = new ConcurrentHashMap<>();

    public static void main(String[] arguments) throws Exception {
        new Service1().serve();
    }

    @Override
    void handle(Request request) throws Exception {
        var backend = backends.get(request.name);
        switch (request.op) {
            case "open" -> open(request);
            case "message" -> backend.messages.send(request.device, new Message(request.text));
            case "method" -> backend.methods.invoke(request.device, "story", null, null, request.text);
            case "patch" -> {
                var twin = new DeviceTwinDevice(request.device);
                twin.setDesiredProperties(Set.of(new Pair("story", request.text)));
                backend.twins.updateTwin(twin);
            }
            default -> throw new IllegalArgumentException(request.op);
        }
    }

    private void open(Request request) throws Exception {
        var hub = request.connection_string;
        var options = ServiceClientOptions.builder().sslContext(tls12()).build();
        var messages = new ServiceClient(hub, IotHubServiceClientProtocol.valueOf(request.transport), options);
        messages.open();
        backends.put(request.name, new Backend(messages, new DeviceMethod(hub), new DeviceTwin(hub)));
    }
}
