// Sends a message with device.p12 over MQTT and AMQP. Usage: java Send.java DEVICE
import com.microsoft.azure.sdk.iot.device.*;
import java.io.*;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.List;
import javax.net.ssl.*;

public class Send {
    public static void main(String[] args) throws Exception {
        var password = "test".toCharArray();
        var store = KeyStore.getInstance(new File("device.p12"), password);
        var ca = new FileInputStream(System.getenv("HUB_CA"));
        store.setCertificateEntry("hub", CertificateFactory.getInstance("X.509").generateCertificate(ca));
        var keys = KeyManagerFactory.getInstance("SunX509");
        keys.init(store, password);
        var trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(store);
        var tls = SSLContext.getInstance("TLS");
        tls.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
        var connectionString = "HostName=" + System.getenv("HUB_ADDRESS") + ";DeviceId=" + args[0] + ";x509=true";
        for (var protocol : List.of(IotHubClientProtocol.MQTT, IotHubClientProtocol.AMQPS)) {
            var client = new DeviceClient(connectionString, protocol, ClientOptions.builder().sslContext(tls).build());
            client.open(false);
            client.sendEvent(new Message("java"));
            client.close();
        }
        System.exit(0);
    }
}
