// Prints the principal that Kafka gives by default to the certificate in each named file.

import java.io.FileInputStream;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;

public class Subject {
    public static void main(String[] files) throws Exception {
        var factory = CertificateFactory.getInstance("X.509");
        for (var file : files) {
            var holder = (X509Certificate) factory.generateCertificate(new FileInputStream(file));
            System.out.println("User:" + holder.getSubjectX500Principal().getName());
        }
    }
}
