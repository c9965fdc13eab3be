import module java.base;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RateType;
import org.redisson.config.Config;
import org.springframework.context.ApplicationListener;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.session.FindByIndexNameSessionRepository;
import org.springframework.session.Session;
import org.springframework.session.data.redis.RedisIndexedSessionRepository;
import org.springframework.session.data.redis.config.annotation.web.http.EnableRedisIndexedHttpSession;
import org.springframework.session.events.AbstractSessionEvent;

/** Uses the Java libraries. The package comment of libraries describes the arguments. */
public class Driver {
  static final int PATIENCE = 60; // seconds

  public static void main(String[] args) {
    try {
      if (args[0].equals("redisson")) {
        redisson(args[1]);
      } else {
        springSession(args[1]);
      }
    } catch (Throwable failure) {
      failure.printStackTrace();
      System.err.println(failure);
      System.exit(1);
    }
    System.exit(0);
  }

  static void check(boolean ok, String what) {
    if (!ok) {
      throw new AssertionError(what);
    }
  }

  static void redisson(String address) throws Exception {
    var config = new Config();
    config.useSingleServer().setAddress("redis://" + address);
    var client = Redisson.create(config);
    for (RLock lock : List.of(client.getLock("plain"), client.getFairLock("fair"), client.getReadWriteLock("rw").writeLock())) {
      lock.lock();
      var rival = CompletableFuture.runAsync(() -> {
        lock.lock();
        lock.unlock();
      });
      Thread.sleep(500);
      check(!rival.isDone(), "the rival waits for " + lock.getName());
      lock.unlock();
      // Without the published message, the rival would wait for the lease of 30 seconds.
      rival.get(20, TimeUnit.SECONDS);
    }
    var limiter = client.getRateLimiter("limiter");
    limiter.trySetRate(RateType.OVERALL, 3, Duration.ofHours(1));
    check(limiter.tryAcquire(2) && limiter.tryAcquire() && !limiter.tryAcquire(), "three permits");
    var semaphore = client.getSemaphore("semaphore");
    check(semaphore.trySetPermits(1) && semaphore.tryAcquire() && !semaphore.tryAcquire(), "one permit");
  }

  @EnableRedisIndexedHttpSession
  static class Sessions {}

  static void springSession(String address) throws Exception {
    var context = new AnnotationConfigApplicationContext();
    String[] parts = address.split(":");
    context.registerBean(LettuceConnectionFactory.class, () -> new LettuceConnectionFactory(parts[0], Integer.parseInt(parts[1])));
    context.register(Sessions.class);
    BlockingQueue<String> events = new LinkedBlockingQueue<>();
    context.addApplicationListener((ApplicationListener<?>) event -> {
      if (event instanceof AbstractSessionEvent e) {
        events.add(e.getClass().getSimpleName() + " " + e.getSessionId());
      }
    });
    context.refresh();
    useSessions(context.getBean(RedisIndexedSessionRepository.class), events);
  }

  static <S extends Session> void useSessions(FindByIndexNameSessionRepository<S> sessions, BlockingQueue<String> events) throws Exception {
    S session = sessions.createSession();
    session.setAttribute(FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME, "ann");
    sessions.save(session);
    expect(events, "SessionCreatedEvent " + session.getId());

    // A login renames the keys of the session, which must not look like its end.
    String id = session.changeSessionId();
    sessions.save(session);
    check(sessions.findByPrincipalName("ann").containsKey(id), "the session is found by its user");
    sessions.deleteById(id);
    expect(events, "SessionDeletedEvent " + id);

    session = sessions.createSession();
    session.setMaxInactiveInterval(Duration.ofSeconds(2));
    sessions.save(session);
    expect(events, "SessionCreatedEvent " + session.getId());
    expect(events, "SessionExpiredEvent " + session.getId());
  }

  static void expect(BlockingQueue<String> events, String want) throws Exception {
    String got = events.poll(PATIENCE, TimeUnit.SECONDS);
    check(want.equals(got), "got " + got + ", want " + want);
  }
}
