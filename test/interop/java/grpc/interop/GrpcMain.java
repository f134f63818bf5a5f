package interop;

import static interop.Harness.check;
import static interop.Harness.eq;
import static interop.Harness.fails;

import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.Transaction;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.TreeSet;
import java.util.concurrent.CopyOnWriteArrayList;

/** The scenarios of the Java SDK for the gRPC protocol. */
public final class GrpcMain {
    /** The shortest that the proxy takes. */
    private static final Duration SHORT = Duration.ofSeconds(10);

    private static final Duration LONG = Duration.ofSeconds(60);

    private GrpcMain() {}

    /** Waits as Harness.until does, but an exception fails the scenario. */
    private static void until(long millis, String what, Harness.Condition c) throws Throwable {
        Harness.until(
                millis,
                what,
                () -> {
                    try {
                        return c.ok();
                    } catch (Exception e) {
                        throw new AssertionError(what, e);
                    }
                });
    }

    private static String text(MessageView m) {
        return StandardCharsets.UTF_8.decode(m.getBody().duplicate()).toString();
    }

    private static MessageView one(SimpleConsumer c, Duration invisible) throws Throwable {
        List<MessageView> got = new ArrayList<>();
        until(40000, "a message", () -> got.addAll(c.receive(1, invisible)));
        return got.get(0);
    }

    private static void nothing(SimpleConsumer c, int seconds) throws Throwable {
        long end = System.currentTimeMillis() + seconds * 1000L;
        while (System.currentTimeMillis() < end)
            for (MessageView m : c.receive(16, LONG))
                throw new AssertionError(text(m) + " comes, attempt " + m.getDeliveryAttempt());
    }

    public static void main(String[] args) throws Throwable {
        Harness.add("simple", 120, GrpcMain::simple);
        Harness.add("late", 120, GrpcMain::late);
        if (Purge.available()) Harness.add("purge", 120, GrpcMain::purge);
        if (Story.available()) Harness.add("story", 180, GrpcMain::story);
        Harness.add("change", 120, GrpcMain::change);
        Harness.add("filter", 120, GrpcMain::filter);
        Harness.add("push", 120, GrpcMain::push);
        Harness.add("dead", 150, GrpcMain::dead);
        Harness.add("fifo", 120, GrpcMain::fifo);
        if (System.getenv("ORDER_BY_KEY") != null) Harness.add("keyed", 150, GrpcMain::keyed);
        if (System.getenv("TWO_BROKERS") != null) Harness.add("backlog", 120, GrpcMain::backlog);
        if (System.getenv("CHANGE_WITH") != null) {
            Harness.add("change-all", 300, GrpcMain::routineChanges);
            Harness.add("change-visitor", 300, GrpcMain::visitor);
            Harness.add("change-filter", 300, GrpcMain::rollingFilter);
            Harness.add("change-late", 300, GrpcMain::lateTopic);
        }
        Harness.add("delay", 120, GrpcMain::delay);
        Harness.add("transaction", 120, GrpcMain::transaction);
        Harness.add("lite", 120, GrpcMain::lite);
        Harness.add("denied", 120, GrpcMain::denied);
        if (!Limited.REFUSAL.isEmpty()) Harness.add("limited", 300, GrpcMain::limited);
        if (!Limited.REFUSAL.isEmpty()) Harness.add("users", 300, GrpcMain::users);
        Harness.main();
    }

    private static String users(Scenario s) throws Exception {
        s.attempts = 1;
        Limited.Login login =
                user -> {
                    s.user = user;
                    Producer p = s.producer();
                    return body -> p.send(s.message(body).build());
                };
        return Limited.users(login, user -> {});
    }

    private static String limited(Scenario s) throws Throwable {
        s.attempts = 1;
        Producer p = s.producer();
        SimpleConsumer c = s.simple(FilterExpression.SUB_ALL);
        Limited.Receiver receiver =
                take ->
                        () -> {
                            for (MessageView m : c.receive(16, LONG)) {
                                take.accept(text(m));
                                c.ack(m);
                            }
                            return true;
                        };
        return new Limited().run(body -> p.send(s.message(body).build()), receiver);
    }

    /** Everything comes once and is acknowledged. */
    private static String simple(Scenario s) throws Throwable {
        Producer p = s.producer();
        SimpleConsumer c = s.simple(FilterExpression.SUB_ALL);
        for (int i = 0; i < 40; i++) p.send(s.message("m" + i).build());
        List<String> got = new ArrayList<>();
        until(
                60000,
                "40 messages",
                () -> {
                    for (MessageView m : c.receive(16, SHORT)) {
                        got.add(text(m));
                        c.ack(m);
                    }
                    return got.size() >= 40;
                });
        nothing(c, 16);
        check(new TreeSet<>(got).size() == 40, got.size() + " deliveries");
        return "40 once";
    }

    /** Takes 8 messages that wait at one of two brokers, and uses their receipts. */
    private static String backlog(Scenario s) throws Throwable {
        SimpleConsumer c = s.simple(FilterExpression.SUB_ALL);
        long began = System.currentTimeMillis();
        for (int i = 0; i < 8; i++) {
            List<MessageView> got = c.receive(1, LONG);
            check(got.size() == 1, "receive " + i + " gave " + got);
            check(text(got.get(0)).equals("" + i), text(got.get(0)) + " comes as number " + i);
            c.changeInvisibleDuration(got.get(0), Duration.ofHours(1));
            c.ack(got.get(0));
        }
        return "8 in " + (System.currentTimeMillis() - began) + " ms";
    }

    /** One message succeeds at its second attempt, and its id is returned. Another is given up. */
    private static String story(Scenario s) throws Throwable {
        s.push(m -> text(m).equals("good") && m.getDeliveryAttempt() > 1 ? ConsumeResult.SUCCESS : ConsumeResult.FAILURE);
        Producer p = s.producer();
        String good = p.send(s.message("good").build()).getMessageId().toString();
        String bad = p.send(s.message("bad").build()).getMessageId().toString();
        String client = Story.client(s.group, "library: +5\\..*gRPC clients report no queues");
        String by = " +" + s.group + " +%d +\\Q" + client + "\\E .*";
        String start = " sent .* delivered" + by + "failed" + by + "retried .* delivered" + by;
        Story.await("message track " + good, String.format(start + "consumed" + by, 1, 1, 2, 2));
        String all = Story.await("message track " + bad, String.format(start + "failed" + by + "dead .*", 1, 1, 2, 2)).group();
        check(!all.contains("consumed"), all);
        return good;
    }

    /** The group is new after the first purge, and has a message in flight at the second. */
    private static String purge(Scenario s) throws Throwable {
        Producer p = s.producer();
        SimpleConsumer c = s.simple(FilterExpression.SUB_ALL);
        List<MessageView> held = new ArrayList<>();
        for (String body : List.of("first", "second")) {
            for (int i = 0; i < 8; i++) p.send(s.message("purged").build());
            Purge.topic(s.topic);
            for (MessageView m : held) c.ack(m);
            held.clear();
            p.send(s.message(body).build());
            until(40000, body, () -> held.addAll(c.receive(16, Duration.ofMinutes(2))));
            check(held.size() == 1 && text(held.get(0)).equals(body), "got " + held);
        }
        nothing(c, 4);
        return "goes on";
    }

    /** A receipt whose time is over is refused, that of the next delivery is good. */
    private static String late(Scenario s) throws Throwable {
        s.producer().send(s.message("m").build());
        SimpleConsumer c = s.simple(FilterExpression.SUB_ALL);
        MessageView first = one(c, SHORT);
        check(first.getDeliveryAttempt() == 1, "attempt " + first.getDeliveryAttempt());
        MessageView second = one(c, SHORT);
        check(second.getDeliveryAttempt() == 2, "attempt " + second.getDeliveryAttempt());
        String refused = "nothing";
        try {
            c.ack(first);
        } catch (Exception e) {
            refused = e.getClass().getSimpleName();
        }
        c.ack(second);
        nothing(c, 16);
        return "late ack: " + refused;
    }

    /** The invisible time is changed twice, then the message is acknowledged; another comes earlier. */
    private static String change(Scenario s) throws Throwable {
        Producer p = s.producer();
        SimpleConsumer c = s.simple(FilterExpression.SUB_ALL);
        p.send(s.message("kept").build());
        MessageView kept = one(c, SHORT);
        c.changeInvisibleDuration(kept, Duration.ofSeconds(20));
        c.changeInvisibleDuration(kept, Duration.ofSeconds(30));
        p.send(s.message("sooner").build());
        MessageView sooner = one(c, LONG);
        check(text(sooner).equals("sooner"), text(sooner) + " comes");
        c.changeInvisibleDuration(sooner, SHORT);
        MessageView again = one(c, LONG);
        check(text(again).equals("sooner"), text(again) + " comes");
        check(again.getDeliveryAttempt() == 2, "attempt " + again.getDeliveryAttempt());
        c.ack(again);
        c.ack(kept);
        nothing(c, 20);
        return "none comes again";
    }

    private static String filter(Scenario s) throws Throwable {
        Producer p = s.producer();
        SimpleConsumer c =
                s.simple(new FilterExpression("a BETWEEN 3 AND 5", FilterExpressionType.SQL92));
        for (int i = 0; i < 10; i++) p.send(s.message("m" + i).addProperty("a", "" + i).build());
        TreeSet<String> got = new TreeSet<>();
        until(
                60000,
                "3 messages, got " + got,
                () -> {
                    for (MessageView m : c.receive(16, SHORT)) {
                        got.add(text(m) + "/" + m.getDeliveryAttempt());
                        if (m.getDeliveryAttempt() == 2 || !text(m).equals("m4")) c.ack(m);
                    }
                    return got.size() >= 4;
                });
        check(got.toString().equals("[m3/1, m4/1, m4/2, m5/1]"), "" + got);
        return "" + got;
    }

    private static String push(Scenario s) throws Throwable {
        Producer p = s.producer();
        List<String> got = Collections.synchronizedList(new ArrayList<>());
        s.push(
                m -> {
                    got.add(text(m) + "/" + m.getDeliveryAttempt());
                    boolean fails = text(m).equals("m7") && m.getDeliveryAttempt() == 1;
                    return fails ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
                });
        for (int i = 0; i < 20; i++) p.send(s.message("m" + i).build());
        until(90000, "21 deliveries", () -> got.size() >= 21);
        check(got.contains("m7/2"), "" + got);
        return "20, one of them twice";
    }

    /** The group gives a message up after one retry. */
    private static String dead(Scenario s) throws Throwable {
        List<Integer> attempts = Collections.synchronizedList(new ArrayList<>());
        s.push(
                m -> {
                    attempts.add(m.getDeliveryAttempt());
                    return ConsumeResult.FAILURE;
                });
        s.producer().send(s.message("m").build());
        until(90000, "a second attempt", () -> attempts.size() >= 2);
        Thread.sleep(15000);
        check(attempts.toString().equals("[1, 2]"), "attempts " + attempts);
        return "attempts " + attempts;
    }

    /** A message that fails holds up those behind it. */
    private static String fifo(Scenario s) throws Throwable {
        Producer p = s.producer();
        List<String> got = Collections.synchronizedList(new ArrayList<>());
        s.push(
                m -> {
                    got.add(text(m));
                    boolean fails = text(m).equals("2") && Collections.frequency(got, "2") == 1;
                    return fails ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
                });
        for (int i = 0; i < 6; i++) p.send(s.message("" + i).setMessageGroup("one").build());
        until(90000, "6 messages", () -> got.contains("5"));
        check(String.join("", got).equals("0122345"), "" + got);
        return String.join("", got);
    }

    /** One key of a single queue is held, while a push consumer finishes another. */
    private static String keyed(Scenario s) throws Throwable {
        Producer p = s.producer();
        SimpleConsumer c = s.simple(FilterExpression.SUB_ALL);
        p.send(s.message("a1").setMessageGroup("a").build());
        MessageView held = one(c, Duration.ofMinutes(5));
        for (String body : List.of("a2", "poison", "b1", "b2"))
            p.send(s.message(body).setMessageGroup(body.substring(0, 1)).build());
        List<String> got = Collections.synchronizedList(new ArrayList<>());
        s.push(
                m -> {
                    if (text(m).equals("poison")) return ConsumeResult.FAILURE;
                    got.add(text(m) + "/" + m.getDeliveryAttempt());
                    return ConsumeResult.SUCCESS;
                });
        until(60000, "the other key", () -> got.size() >= 2);
        c.changeInvisibleDuration(held, Duration.ofSeconds(1));
        until(60000, "the held key", () -> got.size() >= 4);
        check(got.equals(List.of("b1/1", "b2/1", "a1/2", "a2/1")), "" + got);
        return "" + got;
    }

    /** One producer and one push consumer live through all changes of their topic and group. */
    private static String routineChanges(Scenario s) throws Throwable {
        s.admin("topic create TOPIC -q 2");
        s.admin("group create GROUP");
        Producer p = s.producer();
        var awaited = Collections.synchronizedSet(new TreeSet<String>());
        s.push(
                m -> {
                    awaited.remove(text(m));
                    return ConsumeResult.SUCCESS;
                });
        String again = "topic delete TOPIC -y;topic create TOPIC -q 2";
        for (String change : List.of("topic update TOPIC -q 4", "topic update TOPIC -q 1 --grace 0s -y", again)) {
            for (String line : change.split(";")) s.admin(line);
            for (int i = 0; i < 8; i++) {
                awaited.add(change + i);
                p.send(s.message(change + i).build());
            }
            until(60000, "the messages after " + change, awaited::isEmpty);
        }
        for (int i = 0; i < 8; i++) awaited.add(again + i);
        s.admin("group reset GROUP -t TOPIC --to earliest -y");
        until(60000, "the messages after the reset", awaited::isEmpty);
        return "nothing missed";
    }

    /** Sends each body with its first letter as the tag. */
    private static void sendTagged(Scenario s, Producer p, String... bodies) throws Exception {
        for (String body : bodies) p.send(s.message(body).setTag(body.substring(0, 1)).build());
    }

    /** Acknowledges the next messages, whose sorted bodies must be these. */
    private static void expect(SimpleConsumer c, String... bodies) throws Throwable {
        List<MessageView> got = new ArrayList<>();
        until(40000, String.join(" ", bodies), () -> got.addAll(c.receive(16, LONG)) && got.size() >= bodies.length);
        eq(List.of(bodies), got.stream().map(GrpcMain::text).sorted().toList(), "messages");
        for (MessageView m : got) c.ack(m);
    }

    /** A member with another tag comes and goes, and leaves no filter behind. */
    private static String visitor(Scenario s) throws Throwable {
        s.admin("topic create TOPIC -q 1");
        s.admin("group create GROUP");
        Producer p = s.producer();
        List<String> got = new CopyOnWriteArrayList<>();
        s.push(new FilterExpression("A"), m -> got.add(text(m)) ? ConsumeResult.SUCCESS : null);
        sendTagged(s, p, "A0");
        until(60000, "the message before the visit", () -> got.contains("A0"));
        try (SimpleConsumer visitor = s.simple(new FilterExpression("B"))) {
            nothing(visitor, 1);
        }
        for (int i = 1; i <= 3; i++) { // one at a time, since the first may answer a receive from before the visit
            String body = "A" + i;
            sendTagged(s, p, "B" + i, body);
            until(60000, body + " after the visit", () -> got.contains(body));
        }
        eq(List.of("A0", "A1", "A2", "A3"), got, "messages");
        return "" + got;
    }

    /** In a deploy from tag A to B, each member has its own filter. A reset recovers what the old one has passed over. */
    private static String rollingFilter(Scenario s) throws Throwable {
        s.admin("topic create TOPIC -q 1");
        s.admin("group create GROUP");
        Producer p = s.producer();
        SimpleConsumer old = s.simple(new FilterExpression("A"));
        sendTagged(s, p, "A0");
        expect(old, "A0");
        SimpleConsumer next = s.simple(new FilterExpression("B"));
        sendTagged(s, p, "C1", "B1");
        expect(next, "B1");
        sendTagged(s, p, "B2", "A2");
        expect(old, "A2");
        sendTagged(s, p, "B3");
        old.close();
        sendTagged(s, p, "A4", "B4");
        expect(next, "B3", "B4");
        s.admin("group reset GROUP -t TOPIC --to earliest -y");
        expect(next, "B1", "B2", "B3", "B4");
        nothing(next, 1);
        return "each by its own filter";
    }

    /** The SDK needs a route to start. A standalone server creates the topic for it, but a separate proxy does not. */
    private static String lateTopic(Scenario s) throws Throwable {
        s.admin("group create GROUP");
        if (Harness.env("PREFIX", "").equals("cluster")) {
            Throwable e = fails("a start without the topic", () -> s.simple(FilterExpression.SUB_ALL) != null);
            while (e.getCause() != null) e = e.getCause();
            eq("NotFoundException", e.getClass().getSimpleName(), Harness.brief(e));
            s.admin("topic create TOPIC -q 4");
        }
        SimpleConsumer c = s.simple(FilterExpression.SUB_ALL);
        sendTagged(s, s.producer(), "A0", "A1", "A2", "A3");
        expect(c, "A0", "A1", "A2", "A3");
        nothing(c, 1);
        return "each once";
    }

    private static String delay(Scenario s) throws Throwable {
        SimpleConsumer c = s.simple(FilterExpression.SUB_ALL);
        long due = System.currentTimeMillis() + 5000;
        s.producer().send(s.message("m").setDeliveryTimestamp(due).build());
        c.ack(one(c, SHORT));
        long late = System.currentTimeMillis() - due;
        check(late > -1100 && late < 8000, late + " ms late");
        return late + " ms late";
    }

    /** Committed, rolled back, and one that the check commits. */
    private static String transaction(Scenario s) throws Throwable {
        Producer p = s.producer();
        SimpleConsumer c = s.simple(FilterExpression.SUB_ALL);
        for (String name : List.of("commit", "back", "open")) {
            Transaction t = p.beginTransaction();
            p.send(s.message(name).build(), t);
            if (name.equals("commit")) t.commit();
            if (name.equals("back")) t.rollback();
        }
        TreeSet<String> got = new TreeSet<>();
        until(
                100000,
                "two messages",
                () -> {
                    for (MessageView m : c.receive(16, SHORT)) {
                        got.add(text(m));
                        c.ack(m);
                    }
                    return got.size() >= 2;
                });
        check(got.toString().equals("[commit, open]"), "" + got);
        nothing(c, 12);
        return "" + got;
    }

    /** A consumer gets the lite topic that it has subscribed to, and no other. */
    private static String lite(Scenario s) throws Throwable {
        List<String> got = Collections.synchronizedList(new ArrayList<>());
        s.lite(
                        m -> {
                            got.add(text(m));
                            return ConsumeResult.SUCCESS;
                        })
                .subscribeLite("chat");
        Producer p = s.producer();
        for (String name : List.of("other", "chat"))
            for (int i = 0; i < 2; i++) p.send(s.message(name + i).setLiteTopic(name).build());
        until(60000, "two messages", () -> got.size() >= 2);
        eq(List.of("chat0", "chat1"), got, "messages");
        return "" + got;
    }

    /** A wrong password is refused, and so is a topic that the user may not write. */
    private static String denied(Scenario s) throws Throwable {
        refused("no permission", s);
        s.password = "wrong";
        refused("signature", s);
        return "both refused";
    }

    private static void refused(String why, Scenario s) throws Throwable {
        var m = s.message("m").setTopic(Harness.env("PREFIX", "G") + "_forbidden").build();
        Throwable e = fails("a send", () -> s.producer().send(m) != null);
        while (e.getCause() != null) e = e.getCause();
        eq("UnauthorizedException", e.getClass().getSimpleName(), Harness.brief(e));
        check(e.getMessage().contains(why), Harness.brief(e));
    }
}
