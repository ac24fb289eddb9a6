import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.eclipse.paho.client.mqttv3.MqttClient;
import org.eclipse.paho.client.mqttv3.MqttConnectOptions;
import org.eclipse.paho.client.mqttv3.MqttException;
import org.eclipse.paho.client.mqttv3.persist.MemoryPersistence;

/** Paho follows DISCONNECT at once with an invalid close frame, so the hub often gets both in one read. */
public class Wills {
  static final int CONNECTIONS = 100;
  static final LinkedBlockingQueue<String> received = new LinkedBlockingQueue<>();

  /** Takes the hub's address, and the passwords of the devices `lamp` and `app`. */
  public static void main(String[] arguments) throws Exception {
    String tcp = "ssl://" + arguments[0] + ":8883";
    var app = connect(tcp, "app", arguments[2], null);
    app.subscribe("tele/#", 1, (topic, message) -> received.add(new String(message.getPayload())));
    for (String url : new String[] {tcp, "wss://" + arguments[0] + ":443/mqtt"}) {
      for (int number = 0; number <= CONNECTIONS; number++) {
        var lamp = connect(url, "lamp", arguments[1], "will " + number);
        lamp.publish("tele/lamp/STATE", ("state " + number).getBytes(), 1, false);
        expect("state " + number);
        if (number < CONNECTIONS) {
          lamp.disconnect();
        } else {
          lamp.disconnectForcibly(0, 1, false);
          expect("will " + number);
        }
        lamp.close();
      }
      System.out.println("passed over " + url);
    }
    System.exit(0);
  }

  static MqttClient connect(String url, String device, String password, String will) throws MqttException {
    var options = new MqttConnectOptions();
    options.setUserName(device);
    options.setPassword(password.toCharArray());
    if (will != null) {
      options.setWill("tele/" + device + "/LWT", will.getBytes(), 1, false);
    }
    var client = new MqttClient(url, device, new MemoryPersistence());
    client.connect(options);
    return client;
  }

  static void expect(String expected) throws InterruptedException {
    String next = received.poll(60, TimeUnit.SECONDS);
    if (!expected.equals(next)) {
      System.err.println("error: expected " + expected + ", but got " + next);
      System.exit(1);
    }
  }
}
