import com.sun.net.httpserver.HttpServer;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Semaphore;

/** Prints what the Java example throws in cases that a healthy cluster does not produce. */
public final class RareCases {
  private static final String WRONG_CLUSTER =
      "{\"type\":\"urn:tally:error:wrong_cluster\",\"code\":\"wrong_cluster\",\"definite\":true}";

  public static void main(String[] args) throws Exception {
    occupyCommonPool();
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

    writeToStalledNode();

    var unconnected = new Tally(List.of(url), () -> "", Duration.ZERO);
    print("write", () -> unconnected.batch(List.of()));
    System.setProperty("jdk.httpclient.enableAllMethodRetry", "true");
    print("write with hidden attempts", () -> unconnected.batch(List.of()));
  }

  /** Blocks every thread of the common pool for good, as slow jobs of a program would. */
  private static void occupyCommonPool() throws InterruptedException {
    int threads = ForkJoinPool.getCommonPoolParallelism();
    // With one thread, CompletableFuture does not use the pool.
    if (threads < 2) throw new IllegalStateException("run with -XX:ActiveProcessorCount=8");
    var started = new CountDownLatch(threads);
    for (int i = 0; i < threads; i++) {
      ForkJoinPool.commonPool().execute(() -> {
        started.countDown();
        new Semaphore(0).acquireUninterruptibly();
      });
    }
    started.await();
  }

  /** Returns only if the client closes the connection of a response that stops in its body. */
  private static void writeToStalledNode() throws Exception {
    try (var node = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
      var tally = new Tally(List.of("http://127.0.0.1:" + node.getLocalPort()), () -> "", Duration.ZERO);
      var writer = new Thread(() -> print("stalled write", () -> tally.batch(List.of())));
      writer.start();
      try (var connection = node.accept()) {
        connection.getOutputStream().write("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{".getBytes());
        connection.getInputStream().readAllBytes();
      }
      writer.join();
    }
  }

  private static void print(String name, Callable<?> call) {
    try {
      call.call();
    } catch (Exception e) {
      System.out.println(name + ": " + e.getClass().getSimpleName());
    }
  }
}
