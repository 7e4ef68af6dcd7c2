import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationFeature;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.ConnectException;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpConnectTimeoutException;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.security.SecureRandom;
import java.time.Duration;
import java.time.Instant;
import java.util.Base64;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import java.util.function.Supplier;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;

/**
 * A client for Tally's HTTP API, for Java 17 and Jackson. Copy this file into your project, and
 * share one instance between all threads. It follows the rules in docs/using/retries.md.
 */
public final class Tally {
  /** The call has failed, and has certainly changed nothing. */
  @SuppressWarnings("serial")
  public static final class Refused extends Exception {
    /** The node's error code, such as "out_of_bounds", or "unreachable" if no node has answered. */
    public final String code;
    /** The same call can succeed later, because the cluster was only unavailable or busy. */
    public final boolean temporary;

    private Refused(Attempt last) {
      super(last.code() + ": " + last.body().path("detail").asText());
      this.code = last.code();
      this.temporary = last.temporary();
    }
  }

  /** The write may have been applied. Repeat it with this key, so that it cannot count twice. */
  @SuppressWarnings("serial")
  public static final class OutcomeUnknown extends Exception {
    public final String idempotencyKey;
    /** If false, repeating is of no use until the cause in the message is corrected. */
    public final boolean temporary;

    private OutcomeUnknown(String idempotencyKey, String cause, boolean temporary) {
      super("the write with the key " + idempotencyKey + " may have been applied by one of its attempts; " + cause);
      this.idempotencyKey = idempotencyKey;
      this.temporary = temporary;
    }
  }

  /** The result of one request. Without a node's response, status is 0 and body is made up. */
  private record Attempt(int status, JsonNode body, long retryAfterMs) {
    static Attempt unreachable(String detail, boolean definite) {
      var problem = Map.of("code", "unreachable", "detail", detail, "definite", definite);
      return new Attempt(0, JSON.valueToTree(problem), 0);
    }

    String code() {
      return body.path("code").asText();
    }

    boolean temporary() {
      return status == 0 || status == 421 || status == 429 || status >= 500;
    }
  }

  private static final Duration ATTEMPT_TIMEOUT = Duration.ofSeconds(3);
  private static final Duration POLL_WAIT = Duration.ofSeconds(20);
  private static final SecureRandom RANDOM = new SecureRandom();
  // A retry must have the same body, but the order of a Map.of differs between processes.
  private static final ObjectMapper JSON =
      new ObjectMapper().enable(SerializationFeature.ORDER_MAP_ENTRIES_BY_KEYS);
  // HttpClient.sendAsync would deliver each response through the common pool, which other work of
  // the program can occupy. These threads end after a minute without work.
  private static final ExecutorService SENDERS = Executors.newCachedThreadPool(task -> {
    var thread = new Thread(task, "tally-sender");
    thread.setDaemon(true);
    return thread;
  });

  // With HTTP/1.1, a cancelled request closes its connection, so no retry uses a dead one.
  private final HttpClient http = HttpClient.newBuilder()
      .version(HttpClient.Version.HTTP_1_1).connectTimeout(Duration.ofSeconds(1)).build();
  private final List<String> endpoints;
  private final Supplier<String> token;
  private final Duration timeout;
  private final AtomicLong failures = new AtomicLong();
  private final Map<String, Long> lastFailure = new ConcurrentHashMap<>();
  private final AtomicReference<String> clusterId = new AtomicReference<>();

  /**
   * The client stays with the first cluster that answers. After a restore, create a new one.
   *
   * @param endpoints the URLs of the nodes, such as "http://10.0.0.1:8101"
   * @param token returns the token for each call, or "" if the nodes need none
   * @param timeout how long a call keeps retrying; 15 seconds outlast a failover
   */
  public Tally(List<String> endpoints, Supplier<String> token, Duration timeout) {
    if (endpoints.isEmpty()) throw new IllegalArgumentException("pass at least one node's URL");
    // A malformed URL must fail now, and not in a failover, where it would hide a write's outcome.
    for (String url : endpoints) {
      if (!url.matches("https?://[^,]+") || URI.create(url).getHost() == null) {
        throw new IllegalArgumentException(url + " is not one URL like http://10.0.0.1:8101");
      }
    }
    this.endpoints = List.copyOf(endpoints);
    this.token = token;
    this.timeout = timeout;
  }

  /** Applies operations atomically and exactly once, and returns one result for each. */
  public JsonNode batch(List<?> operations) throws Refused, OutcomeUnknown {
    // With this property, HttpClient makes attempts of its own, whose outcome we never see.
    boolean hiddenAttempts = System.getProperty("jdk.httpclient.enableAllMethodRetry") != null;
    return write(newUuidV7(), operations, hiddenAttempts);
  }

  /** Repeats a batch that has ended with OutcomeUnknown. Pass the same operations. */
  public JsonNode repeat(String idempotencyKey, List<?> operations) throws Refused, OutcomeUnknown {
    return write(idempotencyKey, operations, true);
  }

  /** Makes several linearizable reads at one revision, and returns one result for each. */
  public JsonNode query(List<?> reads) throws Refused, InterruptedException {
    JsonNode results = read("/v1/query", toJson(Map.of("reads", reads)), Duration.ZERO).get("results");
    for (JsonNode result : results) {
      JsonNode error = result.path("error");
      if (error.isObject()) throw new Refused(new Attempt(error.get("status").asInt(), error, 0));
    }
    return results;
  }

  /**
   * Passes each event of a group to the listener, through any outage, until the thread is
   * interrupted. The first event is a "reset" with all counters, and others can follow later.
   * After a restore, it throws Refused with the code "wrong_cluster".
   */
  public void watch(String group, Consumer<JsonNode> listener) throws Refused, InterruptedException {
    String path = "/v1/watch?wait=" + POLL_WAIT.toSeconds() + "s&group="
        + URLEncoder.encode(group, StandardCharsets.UTF_8);
    String position = "";
    while (true) {
      try {
        JsonNode page = read(path + position, null, POLL_WAIT);
        page.get("events").forEach(listener);
        position = "&cursor=" + page.get("cursor").asText();
      } catch (Refused refused) {
        if (!refused.temporary || refused.code.equals("wrong_cluster")) throw refused;
        Thread.sleep(1000);
      }
    }
  }

  /** Returns a token for nodes with --jwt-secret-file. role is "user", "service" or "admin". */
  public static String signToken(String secret, String user, String role, Duration lifetime) {
    long now = Instant.now().getEpochSecond();
    var claims = Map.of("sub", user, "role", role, "iat", now, "exp", now + lifetime.toSeconds());
    var base64 = Base64.getUrlEncoder().withoutPadding();
    String signed = base64.encodeToString(toJson(Map.of("alg", "HS256", "typ", "JWT")))
        + "." + base64.encodeToString(toJson(claims));
    try {
      Mac mac = Mac.getInstance("HmacSHA256");
      mac.init(new SecretKeySpec(secret.strip().getBytes(StandardCharsets.UTF_8), "HmacSHA256"));
      return signed + "." + base64.encodeToString(mac.doFinal(signed.getBytes(StandardCharsets.UTF_8)));
    } catch (GeneralSecurityException e) {
      throw new IllegalStateException(e);
    }
  }

  /** inDoubt says that an earlier attempt with this key may have been applied. */
  private JsonNode write(String key, List<?> operations, boolean inDoubt) throws Refused, OutcomeUnknown {
    byte[] body = toJson(Map.of("operations", operations));
    String bearer = token.get(); // before the first attempt, so that its exception hides no write
    Instant deadline = Instant.now().plus(timeout);
    try {
      for (int retries = 0; ; retries++) {
        Attempt attempt = send("/v1/batch", body, key, bearer, Duration.ZERO);
        if (attempt.status() == 200) return attempt.body().get("results");
        // An error has a revision if the cluster has looked up the key, so it covers all attempts.
        boolean coversAll = attempt.body().path("revision").asLong() > 0
            && !attempt.code().startsWith("idempotency_key_") && !attempt.temporary();
        inDoubt = !coversAll && (inDoubt || !attempt.body().path("definite").asBoolean());
        // Only this write has the key, so an attempt has arrived before, perhaps resent by a proxy.
        inDoubt |= attempt.code().equals("idempotency_key_reused");
        if (attempt.temporary() && pause(attempt, retries, deadline)) continue;
        Refused refused = new Refused(attempt);
        if (inDoubt) throw new OutcomeUnknown(key, "last error: " + refused.getMessage(), refused.temporary);
        throw refused;
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new OutcomeUnknown(key, "the thread was interrupted", false);
    }
  }

  private JsonNode read(String path, byte[] body, Duration wait) throws Refused, InterruptedException {
    Instant deadline = Instant.now().plus(timeout);
    for (int retries = 0; ; retries++) {
      Attempt attempt = send(path, body, null, token.get(), wait);
      if (attempt.status() == 200) return attempt.body();
      if (!attempt.temporary() || !pause(attempt, retries, deadline)) throw new Refused(attempt);
    }
  }

  /** Waits before a retry. Returns false instead if the retry would begin after the deadline. */
  private boolean pause(Attempt failed, int retries, Instant deadline) throws InterruptedException {
    long backoffMs = Math.min(50L << Math.min(retries / endpoints.size(), 5), 1000);
    long pauseMs = RANDOM.nextLong(backoffMs / 2, backoffMs);
    // Every node would repeat a rate limit. After other errors, the next node may serve at once.
    if (failed.status() == 429 || retries >= endpoints.size() - 1) pauseMs += failed.retryAfterMs();
    if (Instant.now().plusMillis(pauseMs).isAfter(deadline)) return false;
    Thread.sleep(pauseMs);
    return true;
  }

  /** Makes one attempt, on the node whose last failure is oldest. A null body makes it a GET. */
  private Attempt send(String path, byte[] body, String key, String bearer, Duration wait)
      throws InterruptedException {
    String endpoint =
        Collections.min(endpoints, Comparator.comparing(url -> lastFailure.getOrDefault(url, 0L)));
    Duration allowed = ATTEMPT_TIMEOUT.plus(wait);
    // A node without a leader must say so before we give up, or the outcome would be unknown.
    var request = HttpRequest.newBuilder(URI.create(endpoint.replaceAll("/$", "") + path))
        .header("X-Tally-Timeout", (allowed.toMillis() - 500) + "ms");
    if (body != null) {
      request.header("Content-Type", "application/json").POST(HttpRequest.BodyPublishers.ofByteArray(body));
    }
    if (key != null) request.header("Idempotency-Key", key);
    if (!bearer.isEmpty()) request.header("Authorization", "Bearer " + bearer.strip());
    if (clusterId.get() != null) request.header("X-Tally-Cluster", clusterId.get());

    // HttpRequest's own timeout ends with the headers, so a node could still hang in the body.
    var response = SENDERS.submit(() -> http.send(request.build(), HttpResponse.BodyHandlers.ofByteArray()));
    Attempt attempt;
    try {
      attempt = interpret(response.get(allowed.toMillis(), TimeUnit.MILLISECONDS));
    } catch (ExecutionException | TimeoutException | IOException e) {
      boolean notSent =
          e.getCause() instanceof ConnectException || e.getCause() instanceof HttpConnectTimeoutException;
      attempt = Attempt.unreachable(endpoint + ": " + e, notSent);
    } finally {
      response.cancel(true);
    }
    if (attempt.temporary()) lastFailure.put(endpoint, failures.incrementAndGet());
    return attempt;
  }

  private Attempt interpret(HttpResponse<byte[]> response) throws IOException {
    int status = response.statusCode();
    String cluster = response.headers().firstValue("X-Tally-Cluster").orElse(null);
    if (status < 500) clusterId.compareAndSet(null, cluster);
    JsonNode body = JSON.readTree(response.body());
    boolean isProblem = status != 200 && body.path("type").asText().startsWith("urn:tally:error:");
    // Anything else comes from a proxy, which may have passed the request on.
    if (!isProblem && !(status == 200 && cluster != null && cluster.equals(clusterId.get()))) {
      throw new IOException("status " + status + " is not from a node of the cluster " + clusterId);
    }
    String retryAfter = response.headers().firstValue("Retry-After").orElse("");
    return new Attempt(status, body, retryAfter.matches("\\d{1,6}") ? Long.parseLong(retryAfter) * 1000 : 0);
  }

  /** Returns a key with a timestamp (RFC 9562), which lets the cluster refuse a very late retry. */
  private static String newUuidV7() {
    long high = System.currentTimeMillis() << 16 | 0x7000 | RANDOM.nextInt(1 << 12);
    return new UUID(high, RANDOM.nextLong() >>> 2 | Long.MIN_VALUE).toString();
  }

  private static byte[] toJson(Object value) {
    try {
      return JSON.writeValueAsBytes(value);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
