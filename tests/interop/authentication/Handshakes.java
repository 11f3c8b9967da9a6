import java.io.*;
import java.net.*;
import java.nio.file.*;
import java.security.*;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.*;
import java.util.concurrent.*;
import javax.net.ssl.*;

/**
 * Does TLS handshakes with the key and trust managers that Kafka uses by default.
 *
 * <p>A line of input is "VERSION HOST PORT SERVER CLIENT". The last two are directories, or "-" for
 * the side that listens on PORT. A line of output is "ok", or the reason for the failure.
 */
public class Handshakes {
    public static void main(String[] arguments) throws Exception {
        // Java 17's own default, which an installation may have edited.
        Security.setProperty("jdk.tls.disabledAlgorithms", "SSLv3, TLSv1, TLSv1.1, RC4, DES, "
            + "MD5withRSA, DH keySize < 1024, EC keySize < 224, 3DES_EDE_CBC, anon, NULL, ECDH");
        // Java 17 takes a chain of 10 from either side, but Java 25 only one of 8 from a client.
        System.setProperty("jdk.tls.maxCertificateChainLength", "10");
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            System.out.println(run(line.split("\t")).replace('\n', ' '));
        }
    }

    static String run(String[] words) throws Exception {
        if (words[3].equals("-") || words[4].equals("-")) {
            var socket = new Socket("127.0.0.1", Integer.parseInt(words[2]));
            return shake(socket, words, words[3].equals("-"));
        }
        try (var listener = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
            var socket = new Socket("127.0.0.1", listener.getLocalPort());
            var accepted = listener.accept();
            var server = CompletableFuture.supplyAsync(() -> shake(accepted, words, false));
            String client = shake(socket, words, true);
            return client.equals(server.get()) ? client : client + " / " + server.get();
        }
    }

    static String shake(Socket plain, String[] words, boolean isClient) {
        Path directory = Path.of(words[isClient ? 4 : 3]);
        try (plain) {
            plain.setSoTimeout(30_000);
            plain.setTcpNoDelay(true);
            var socket = (SSLSocket) context(directory).getSocketFactory()
                .createSocket(plain, words[1], plain.getPort(), true);
            socket.setUseClientMode(isClient);
            var parameters = socket.getSSLParameters();
            parameters.setProtocols(new String[] {words[0]});
            if (isClient) parameters.setEndpointIdentificationAlgorithm("https");
            else parameters.setNeedClientAuth(Files.size(directory.resolve("trusted")) > 0);
            socket.setSSLParameters(parameters);
            socket.getOutputStream().write(1);
            return socket.getInputStream().read() == 1 ? "ok" : "closed";
        } catch (Exception error) {
            return error.toString();
        }
    }

    static SSLContext context(Path directory) throws Exception {
        KeyStore keys = KeyStore.getInstance("JKS"), trusted = KeyStore.getInstance("JKS");
        keys.load(null, null);
        trusted.load(null, null);
        for (int i = 0; Files.exists(directory.resolve("key" + i)); i++) {
            Certificate[] chain = certificates(directory.resolve("chain" + i));
            String text = Files.readString(directory.resolve("key" + i)).replaceAll("-.*-", "");
            var key = KeyFactory.getInstance(chain[0].getPublicKey().getAlgorithm())
                .generatePrivate(new PKCS8EncodedKeySpec(Base64.getMimeDecoder().decode(text)));
            keys.setKeyEntry("key" + i, key, new char[0], chain);
        }
        for (Certificate each : certificates(directory.resolve("trusted"))) {
            trusted.setCertificateEntry("ca" + trusted.size(), each);
        }
        var keyManagers = KeyManagerFactory.getInstance("SunX509");
        keyManagers.init(keys, new char[0]);
        var trustManagers = TrustManagerFactory.getInstance("PKIX");
        trustManagers.init(trusted);
        var context = SSLContext.getInstance("TLS");
        context.init(keyManagers.getKeyManagers(), trustManagers.getTrustManagers(), null);
        return context;
    }

    static Certificate[] certificates(Path file) throws Exception {
        var content = new ByteArrayInputStream(Files.readAllBytes(file));
        return CertificateFactory.getInstance("X.509").generateCertificates(content)
            .toArray(new Certificate[0]);
    }
}
