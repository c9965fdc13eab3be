import module java.base;
import redis.clients.jedis.*;
import redis.clients.jedis.exceptions.JedisAccessControlException;

void main(String[] args) throws Exception {
    var store = KeyStore.getInstance(KeyStore.getDefaultType());
    store.load(null);
    store.setCertificateEntry("grid", CertificateFactory.getInstance("X.509").generateCertificate(new FileInputStream(args[1])));
    var storeBytes = new ByteArrayOutputStream();
    var storePassword = "unimportant".toCharArray();
    store.store(storeBytes, storePassword);
    var tls = SslOptions.builder().truststore(() -> new ByteArrayInputStream(storeBytes.toByteArray()), storePassword).build();
    var login = DefaultJedisClientConfig.builder().sslOptions(tls)
        .user("ann").password(System.getenv("PASSWORD")).timeoutMillis(30_000).build();
    try (var client = new Jedis(new HostAndPort("127.0.0.1", Integer.parseInt(args[0])), login)) {
        client.set("mine:jedis", "1");
        client.get("theirs");
    } catch (JedisAccessControlException refusal) {
        IO.println(refusal.getMessage());
    }
}
