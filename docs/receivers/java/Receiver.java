import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.Base64;
import java.util.concurrent.Executors;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;

/**
 * Receives webhooks: verifies each, and applies each event once.
 *
 * <p>DATABASE_JDBC (jdbc:postgresql://…), WEBHOOK_SECRETS (whsec_…, space-separated) and PORT
 * configure it. To try it: java -cp postgresql.jar Receiver.java
 */
public class Receiver {
  static final long TOLERANCE = 300; // seconds

  public static void main(String[] args) throws IOException {
    var address = new InetSocketAddress("127.0.0.1", Integer.parseInt(System.getenv("PORT")));
    var server = HttpServer.create(address, 0);
    server.setExecutor(Executors.newFixedThreadPool(16));
    server.createContext("/", Receiver::receive);
    server.start();
  }

  static void receive(HttpExchange exchange) throws IOException {
    int status = 500; // the relay retries
    try (exchange) {
      byte[] body = exchange.getRequestBody().readAllBytes(); // raw, before any parsing
      try {
        String id = header(exchange, "webhook-id");
        if (verified(id, header(exchange, "webhook-timestamp"), header(exchange, "webhook-signature"), body)) {
          apply(id, header(exchange, "cdc-relay-replay"), new String(body, StandardCharsets.UTF_8));
          status = 204;
        } else {
          status = 401;
        }
      } catch (GeneralSecurityException | SQLException e) {
        System.err.println(e);
      }
      exchange.sendResponseHeaders(status, -1);
    }
  }

  static String header(HttpExchange exchange, String name) {
    String value = exchange.getRequestHeaders().getFirst(name);
    return value == null ? "" : value;
  }

  /** Reports whether the request is recent and signed with one of our secrets. */
  static boolean verified(String id, String timestamp, String signatures, byte[] body) throws GeneralSecurityException {
    if (!timestamp.matches("\\d{1,15}") || Math.abs(System.currentTimeMillis() / 1000 - Long.parseLong(timestamp)) > TOLERANCE) {
      return false;
    }
    for (String secret : System.getenv("WEBHOOK_SECRETS").split(" ")) {
      Mac mac = Mac.getInstance("HmacSHA256");
      mac.init(new SecretKeySpec(Base64.getDecoder().decode(secret.replaceFirst("^whsec_", "")), "HmacSHA256"));
      mac.update((id + "." + timestamp + ".").getBytes(StandardCharsets.UTF_8));
      byte[] expected = ("v1," + Base64.getEncoder().encodeToString(mac.doFinal(body))).getBytes(StandardCharsets.US_ASCII);
      for (String given : signatures.split(" ")) {
        if (MessageDigest.isEqual(expected, given.getBytes(StandardCharsets.UTF_8))) {
          return true;
        }
      }
    }
    return false;
  }

  /**
   * Applies an event in the transaction that records its id, so both happen or neither.
   * A replay applies it once more, and overwrites the earlier result.
   */
  static void apply(String id, String replay, String payload) throws SQLException {
    try (var db = DriverManager.getConnection(System.getenv("DATABASE_JDBC"))) {
      db.setAutoCommit(false);
      try (var remember = db.prepareStatement(
              "INSERT INTO webhooks_applied (id, replay) VALUES (?, ?) ON CONFLICT DO NOTHING");
          // The JDK has no JSON parser, so the database parses it. A test event has no total.
          var book = db.prepareStatement("""
              INSERT INTO ledger (event_id, total)
              SELECT ?, total FROM jsonb_to_record(?::jsonb) AS event (total numeric) WHERE total IS NOT NULL
              ON CONFLICT (event_id) DO UPDATE SET total = excluded.total""")) {
        remember.setString(1, id);
        remember.setString(2, replay);
        if (remember.executeUpdate() == 1) {
          book.setString(1, id);
          book.setString(2, payload);
          book.executeUpdate();
        }
      }
      db.commit();
    }
  }
}
