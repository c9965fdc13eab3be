import java.io.FileInputStream;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import javax.net.ssl.*;
import redis.clients.jedis.*;
import redis.clients.jedis.exceptions.JedisAccessControlException;

class Client {
    public static void main(String[] args) throws Exception {
        var store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null);
        store.setCertificateEntry("grid", CertificateFactory.getInstance("X.509").generateCertificate(new FileInputStream(args[1])));
        var trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(store);
        var tls = SSLContext.getInstance("TLS");
        tls.init(null, trust.getTrustManagers(), null);
        var login = DefaultJedisClientConfig.builder().ssl(true).sslSocketFactory(tls.getSocketFactory())
            .user("ann").password(System.getenv("PASSWORD")).timeoutMillis(30_000).build();
        try (var client = new Jedis(new HostAndPort("127.0.0.1", Integer.parseInt(args[0])), login)) {
            client.set("mine:jedis", "1");
            client.get("theirs");
        } catch (JedisAccessControlException refusal) {
            System.out.println(refusal.getMessage());
        }
    }
}
