import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Counts with the Java example, for jepsen-lite --exec --lose-responses. Its argument is the file
 * with the nodes' secret. Every write must be applied exactly once, and the watch must follow.
 */
public final class UnderFaults {
  private static final int THREADS = 4;
  private static final int WRITES = 40;
  private static final String GROUP = "live room/é&";
  private static final AtomicInteger unknownOutcomes = new AtomicInteger();
  private static Tally tally;

  public static void main(String[] args) throws Exception {
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      System.exit(1);
    });
    String secret = Files.readString(Path.of(args[0]));
    var endpoints = List.of(System.getenv("TALLY_ENDPOINTS").split(","));
    // The timeout is shorter than an outage, so that calls end with an unknown outcome.
    tally = new Tally(endpoints, () -> Tally.signToken(secret, "backend", "service", Duration.ofMinutes(5)), Duration.ofSeconds(1));
    BlockingQueue<Long> totals = watchTotal();
    expect("the first event", totals.take(), 0L);

    var workers = new ArrayList<Callable<Void>>();
    for (int i = 0; i < THREADS; i++) {
      String key = "worker" + i;
      workers.add(() -> count(key));
    }
    for (var worker : Executors.newCachedThreadPool().invokeAll(workers)) worker.get();

    long want = THREADS * WRITES;
    long total = insist(() -> tally.query(List.of(Map.of("group", GROUP)))).at("/0/counters/total").asLong();
    expect("the total", total, want);
    for (long seen = 0; seen < want; ) {
      long next = totals.take();
      expect("the watch goes on after " + seen + " with " + next, next >= seen, true);
      seen = next;
    }
    expect("a bound", refusal(() -> write(List.of(Map.of("op", "increase", "group", GROUP, "counters", Map.of("total", 1), "max", want)))), "out_of_bounds");
    expect("a missing ranking", refusal(() -> insist(() -> tally.query(List.of(Map.of("ranking", "none"))))), "ranking_not_found");
    expect("some outcome was unknown", unknownOutcomes.get() > 0, true);
    System.exit(0);
  }

  private static BlockingQueue<Long> watchTotal() {
    var totals = new LinkedBlockingQueue<Long>();
    new Thread(() -> {
      try {
        tally.watch(GROUP, event -> {
          if (event.get("type").asText().equals("reset")) totals.add(event.at("/counters/total").asLong());
          else if (event.get("key").asText().equals("total")) totals.add(event.get("value").asLong());
        });
      } catch (Tally.Refused | InterruptedException e) {
        throw new IllegalStateException(e);
      }
    }).start();
    return totals;
  }

  private static Void count(String key) throws Exception {
    for (long want = 1; want <= WRITES; want++) {
      var results = write(List.of(Map.of("op", "increase", "group", GROUP, "counters", Map.of("total", 1, key, 1))));
      expect("the count of " + key, results.at("/0/counters/" + key).asLong(), want);
      Thread.sleep(150); // spreads the writes over several faults
    }
    return null;
  }

  private static com.fasterxml.jackson.databind.JsonNode write(List<?> operations) throws Exception {
    String key = null;
    while (true) {
      try {
        return key == null ? insist(() -> tally.batch(operations)) : tally.repeat(key, operations);
      } catch (Tally.OutcomeUnknown unknown) {
        if (!unknown.temporary) throw unknown;
        key = unknown.idempotencyKey;
        unknownOutcomes.incrementAndGet();
      }
    }
  }

  /** Repeats a call that has changed nothing because the cluster was unavailable. */
  private static <T> T insist(Callable<T> call) throws Exception {
    while (true) {
      try {
        return call.call();
      } catch (Tally.Refused refused) {
        if (!refused.temporary) throw refused;
        Thread.sleep(100);
      }
    }
  }

  private static String refusal(Callable<?> call) throws Exception {
    try {
      return "none, but " + call.call();
    } catch (Tally.Refused refused) {
      return refused.code;
    }
  }

  private static void expect(String what, Object got, Object want) {
    if (!got.equals(want)) throw new AssertionError(what + ": got " + got + ", want " + want);
  }
}
