import java.io.BufferedReader;
import java.io.FileInputStream;
import java.io.InputStreamReader;
import java.security.KeyStore;
import java.util.Base64;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;

/** Reads lines of a store's path and optional password, and prints what Kafka would trust. */
public class Trusted {
    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split("\t", -1);
            KeyStore store = KeyStore.getInstance("JKS"); // Kafka's default, which reads PKCS12 too
            try (var file = new FileInputStream(words[0])) {
                store.load(file, words.length > 1 ? words[1].toCharArray() : null);
            }
            var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
            factory.init(store);
            for (var each : ((X509TrustManager) factory.getTrustManagers()[0]).getAcceptedIssuers()) {
                System.out.print(Base64.getEncoder().encodeToString(each.getEncoded()) + " ");
            }
            System.out.println();
        }
    }
}
