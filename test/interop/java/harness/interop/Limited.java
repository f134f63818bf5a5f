package interop;

import static interop.Harness.check;
import static interop.Harness.eq;
import static interop.Harness.until;

import java.util.HashSet;
import java.util.Set;
import java.util.function.Consumer;

/** The scenarios of TestRateLimits and TestUserLimits, whatever the client. */
final class Limited {
    interface Sender {
        void send(String body) throws Exception;
    }

    interface Login {
        /** Starts a producer with a connection of its own. */
        Sender as(String user) throws Exception;
    }

    interface Receiver {
        /** Starts a consumer that passes on each body. The result polls it, or is false. */
        Harness.Condition start(Consumer<String> take) throws Exception;
    }

    /** What the error of a refused send contains; empty in other tests. */
    static final String REFUSAL = Harness.env("REFUSAL", "");

    private final Set<String> want = new HashSet<>(), got = new HashSet<>();
    private int refused;
    private long first, last;

    private synchronized void take(String body) {
        last = System.nanoTime();
        if (got.isEmpty()) first = last;
        got.add(body);
    }

    private synchronized boolean complete() {
        return got.size() >= want.size();
    }

    private boolean sendOne(Sender sender) {
        String body = "m" + (want.size() + refused);
        try {
            sender.send(body);
            want.add(body);
        } catch (Exception e) {
            String why = Harness.brief(e);
            check(why.contains(REFUSAL) && why.contains("[RATE_LIMITED]"), why);
            refused++;
        }
        return want.size() >= 50 && refused > 0;
    }

    /** exempt gets the name of a user who has just been refused. */
    static String users(Login login, Sender exempt) throws Exception {
        int acked = 0;
        for (String entry : System.getenv("USERS").split(";")) {
            String user = entry.split("=")[0], text = entry.split("=")[1], why = "no refusal";
            Sender first = login.as(user);
            first.send("m");
            acked++;
            Sender over = text.contains(" connection") ? login.as(user) : first;
            try {
                for (; acked < 1000; acked++) over.send("m");
            } catch (Exception e) {
                for (Throwable t = e; t != null; t = t.getCause()) why = t + " " + why;
            }
            check(why.contains(REFUSAL) && why.contains(text), why);
            exempt.send(user);
            if (over != first) {
                first.send("m");
                acked++;
            }
        }
        return "acked=" + acked;
    }

    String run(Sender sender, Receiver receiver) throws Throwable {
        long began = System.nanoTime();
        until(120000, "50 sends and a refusal", () -> sendOne(sender));
        long sent = System.nanoTime();
        int acked = want.size();
        for (int i = Integer.parseInt(System.getenv("BACKLOG")); i > 0; i--) want.add("b" + i);
        Harness.Condition poll = receiver.start(this::take);
        while (!complete() && poll.ok()) {}
        until(120000, "all messages", this::complete);
        synchronized (this) {
            eq(want, got, "bodies");
            return "acked=%d sending=%d receiving=%d flowing=%d"
                    .formatted(acked, sent - began, last - sent, last - first);
        }
    }
}
