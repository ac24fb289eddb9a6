// Obtains DEVICE.pem with Bouncy Castle's EST client. Usage: java Enroll.java DEVICE PASSWORD <REQUEST.der
import java.io.*;
import java.security.cert.*;
import java.util.Set;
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
        var service = new JsseESTServiceBuilder(System.getenv("HUB_ADDRESS") + ":443", trust).build();
        if (!service.getCACerts().hasCertificates()) throw new AssertionError("cacerts is empty");

        var request = new PKCS10CertificationRequest(System.in.readAllBytes());
        var password = new JcaHttpAuthBuilder(args[0], args[1].toCharArray()).build();
        var response = service.simpleEnroll(false, request, password);
        try (var output = new JcaPEMWriter(new FileWriter(args[0] + ".pem"))) {
            output.writeObject(ESTService.storeToArray(response.getStore())[0]);
        }
    }
}
