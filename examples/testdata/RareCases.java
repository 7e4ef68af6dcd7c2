import com.sun.net.httpserver.HttpServer;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;

/** Prints what the Java example throws in cases that a healthy cluster does not produce. */
public final class RareCases {
  private static final String WRONG_CLUSTER =
      "{\"type\":\"urn:tally:error:wrong_cluster\",\"code\":\"wrong_cluster\",\"definite\":true}";

  public static void main(String[] args) throws Exception {
    var node = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    node.createContext("/", exchange -> {
      exchange.sendResponseHeaders(421, WRONG_CLUSTER.length());
      exchange.getResponseBody().write(WRONG_CLUSTER.getBytes());
      exchange.close();
    });
    node.start();
    String url = "http://127.0.0.1:" + node.getAddress().getPort();
    print("no scheme", () -> new Tally(List.of(url, "127.0.0.1:8102"), () -> "", Duration.ZERO));

    var tally = new Tally(List.of(url), () -> "a token from a file\n", Duration.ofSeconds(1));
    print("watch", () -> {
      tally.watch("room", event -> {});
      return null;
    });
    node.stop(0);

    var unconnected = new Tally(List.of(url), () -> "", Duration.ZERO);
    print("write", () -> unconnected.batch(List.of()));
    System.setProperty("jdk.httpclient.enableAllMethodRetry", "true");
    print("write with hidden attempts", () -> unconnected.batch(List.of()));
  }

  private static void print(String name, Callable<?> call) {
    try {
      call.call();
    } catch (Exception e) {
      System.out.println(name + ": " + e.getClass().getSimpleName());
    }
  }
}
