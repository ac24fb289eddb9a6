// Obtains DEVICE.pem with Bouncy Castle's EST client. Usage: java Enroll.java DEVICE [PASSWORD] <REQUEST.der
// Without a password, it renews the certificate in old.p12.
import java.io.*;
import java.security.KeyStore;
import java.security.cert.*;
import java.util.Set;
import javax.net.ssl.KeyManagerFactory;
import org.bouncycastle.est.ESTService;
import org.bouncycastle.est.jcajce.*;
import org.bouncycastle.openssl.jcajce.JcaPEMWriter;
import org.bouncycastle.pkcs.PKCS10CertificationRequest;

public class Enroll {
    public static void main(String[] args) throws Exception {
        var file = new FileInputStream(System.getenv("HUB_CA"));
        var ca = (X509Certificate) CertificateFactory.getInstance("X.509").generateCertificate(file);
        var trust = JcaJceUtils.getCertPathTrustManager(Set.of(new TrustAnchor(ca, null)), null);
        java.security.Security.addProvider(new org.bouncycastle.jce.provider.BouncyCastleProvider());
        var builder = new JsseESTServiceBuilder(System.getenv("HUB_ADDRESS") + ":443", trust);
        var isRenewal = args.length == 1;
        if (isRenewal) {
            var keys = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
            keys.init(KeyStore.getInstance(new File("old.p12"), "test".toCharArray()), "test".toCharArray());
            builder.withKeyManagers(keys.getKeyManagers());
        }
        var service = builder.build();
        if (!service.getCACerts().hasCertificates()) throw new AssertionError("cacerts is empty");

        var request = new PKCS10CertificationRequest(System.in.readAllBytes());
        var password = isRenewal ? null : new JcaHttpAuthBuilder(args[0], args[1].toCharArray()).build();
        var response = service.simpleEnroll(isRenewal, request, password);
        try (var output = new JcaPEMWriter(new FileWriter(args[0] + ".pem"))) {
            output.writeObject(ESTService.storeToArray(response.getStore())[0]);
        }
    }
}
