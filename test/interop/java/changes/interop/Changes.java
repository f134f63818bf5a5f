package interop;

import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;

import java.util.*;
import java.util.concurrent.*;

/** Takes each kind of consumer through each routine change, for TestRoutineChanges. */
public final class Changes {
    private interface Change {
        void run(Changes c) throws Exception;
    }

    private static final DefaultMQProducer producer = new DefaultMQProducer("changes");
    private static final int REFRESH_MILLIS = 2000;
    private static final int GET_CONSUMER_RUNNING_INFO = 307;

    /** The name of the topic and of the group. */
    private final String name;

    private final String kind;
    private final BlockingQueue<String> received = new LinkedBlockingQueue<>();
    private final Set<String> awaited = new TreeSet<>();
    private final CountDownLatch pulling = new CountDownLatch(1);
    private final Semaphore polling = new Semaphore(1, true);
    private DefaultMQPushConsumer push;
    private volatile boolean pulled;

    private Changes(String kind, String name) {
        this.kind = kind;
        this.name = name;
    }

    public static void main(String[] args) throws Exception {
        producer.setSendMsgTimeout(30_000);
        producer.setMqClientApiTimeout(30_000);
        producer.start();
        var runs = new LinkedHashMap<String, Future<?>>();
        var pool = Executors.newCachedThreadPool();
        Map<String, Change> changes =
                Map.ofEntries(
                        Map.entry("visitor", Changes::visitor),
                        Map.entry("deploy", Changes::deploy),
                        Map.entry("assign", Changes::assignedQueue),
                        Map.entry("offline", Changes::offlineMember),
                        Map.entry("grown", Changes::grownMeanwhile),
                        Map.entry("late", Changes::lateTopic),
                        Map.entry("resize", Changes::resize),
                        Map.entry("again", Changes::topicMadeAgain),
                        Map.entry("reset", Changes::reset),
                        Map.entry("replay", Changes::replayAlone),
                        Map.entry("unpolled", Changes::unpolledReplay),
                        Map.entry("version", Changes::skippedHeartbeat),
                        Map.entry("popped", Changes::retriesOfPop));
        for (String arg : args) {
            String[] p = arg.split("-"); // the kind, the change, and perhaps "slow"
            Callable<?> run =
                    () -> {
                        changes.get(p[1]).run(new Changes(p[0], arg));
                        return null;
                    };
            runs.put(arg, pool.submit(run));
        }
        int failed = 0;
        for (var run : runs.entrySet()) {
            try {
                run.getValue().get();
            } catch (ExecutionException e) {
                failed++;
                System.out.println(run.getKey() + ": " + e.getCause());
            }
        }
        Runtime.getRuntime().halt(failed);
    }

    private void visitor() throws Exception {
        begin(1);
        start("B").run();
        send("after", 1, 0);
        await();
    }

    /** Restarts the member while one of its two queues has given it nothing. */
    private void deploy() throws Exception {
        admin("topic create NAME -q 2");
        Runnable stop = start("A");
        send("first", 1, 0);
        await();
        if (!pulling.await(90, TimeUnit.SECONDS)) throw new AssertionError("queue 1 is not pulled");
        stop.run();
        send("meanwhile", 2, 0);
        start("A");
        await();
    }

    /** A member that subscribes to nothing keeps its queue until it has consumed it. */
    private void assignedQueue() throws Exception {
        admin("topic create NAME -q 2");
        var c = new DefaultLitePullConsumer(name);
        c.setMessageModel(Enum.valueOf(c.getMessageModel().getDeclaringClass(), "BROADCASTING"));
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        configure(c, "A");
        c.setHeartbeatBrokerInterval(REFRESH_MILLIS);
        c.start();
        c.assign(c.fetchMessageQueues(name));
        send("unread", 2, 0);
        awaitOutput("group list", name + " +1 ");
        boolean tells = !System.getenv("CLIENT_VERSION").startsWith("4");
        String plan = admin("topic update NAME -q 1 --dry-run", tells ? 0 : 1);
        if (!plan.contains(tells ? "first drains 3 unread" : "does not tell its offsets")) throw new AssertionError(plan);
        Runnable loop =
                () -> {
                    while (c.isRunning()) note(c.poll(200));
                };
        new Thread(loop).start();
        if (tells) admin("topic update NAME -q 1 --grace 0s -y");
        await();
        c.shutdown();
    }

    /** A member that is down keeps its queue until it has returned and consumed it. */
    private void offlineMember() throws Exception {
        admin("topic create NAME -q 2");
        Runnable stop = start("A");
        send("first", 2, 0);
        await();
        stop.run();
        send("meanwhile", 2, 0);
        String plan = admin("topic update NAME -q 1 --dry-run");
        if (!plan.contains(name + "A must return")) throw new AssertionError(plan);
        start("A");
        admin("topic update NAME -q 1 --grace 0s -y");
        await();
    }

    /** The topic gets more queues while the member is down. */
    private void grownMeanwhile() throws Exception {
        admin("topic create NAME -q 1");
        Runnable stop = start("A");
        send("first", 1, 0);
        await();
        stop.run();
        admin("topic update NAME -q 3");
        send("meanwhile", 3, 0);
        start("A");
        await();
    }

    private void lateTopic() throws Exception {
        start("A");
        admin("topic create NAME -q 2");
        send("first", 2, 0);
        await();
    }

    private void resize() throws Exception {
        begin(2);
        admin("topic update NAME -q 4");
        send("more", 4, 0);
        await();
        send("delayed", 4, 3);
        if (kind.equals("broadcast")) { // the brokers know no lag of it, so the drain must ask the member
            push.suspend();
            send("pulled", 4, 0);
            CompletableFuture.delayedExecutor(8, TimeUnit.SECONDS).execute(push::resume);
        }
        send("unread", 4, 0);
        if (kind.equals("poll_broadcast") && System.getenv("CLIENT_VERSION").startsWith("4")) { // it tells no offsets
            admin("topic update NAME --write-queues 1 -y");
            await();
            admin("topic update NAME -q 1 --abandon NAME --grace 0s -y");
            send("fewer", 1, 0);
        } else {
            admin("topic update NAME -q 1 --grace 0s -y");
        }
        await();
    }

    private void topicMadeAgain() throws Exception {
        begin(1);
        admin("topic delete NAME -y");
        admin("topic create NAME -q 1");
        send("again", 1, 0);
        send("beyond", 1, 0);
        await();
    }

    /** Moves the running member back over messages that it has consumed. */
    private void reset() throws Exception {
        begin(2);
        rewind();
        send("after", 2, 0);
        await();
    }

    /** No later message moves the member's offset, so the replay ends at the offset that it had before. */
    private void replayAlone() throws Exception {
        begin(2);
        rewind();
        await();
        awaitOutput("group list", name + " +1 +0 ");
    }

    /** The member fetches the replay and goes on committing its old offset, but the application polls no more. */
    private void unpolledReplay() throws Exception {
        Runnable stop = begin(2);
        awaitOutput("group list", name + " +1 +0 ");
        polling.acquire();
        rewind();
        CompletableFuture.runAsync(stop, CompletableFuture.delayedExecutor(45, TimeUnit.SECONDS)).join();
        polling.release();
        start("A");
        await();
    }

    private void rewind() throws Exception {
        if (!kind.endsWith("broadcast")) awaitOutput("group list", name + " +1 +0 ");
        received.clear();
        admin("group reset NAME NAME --to earliest -y");
        for (int i = 0; i < 6; i++) awaited.add("first" + i);
    }

    /** A rebalance raises the version in this way, and skips its heartbeat if another is under way. */
    private void skippedHeartbeat() throws Exception {
        begin(1);
        for (int i = 0; i < 3; i++) {
            var sub = push.getDefaultMQPushConsumerImpl().getSubscriptionInner().get(name);
            sub.setSubVersion(sub.getSubVersion() + 1);
            send("raised" + i, 1, 0);
            await();
        }
    }

    /** The test has popped these, and acknowledged none. */
    private void retriesOfPop() throws Exception {
        for (int i = 0; i < 25; i++) awaited.add("popped" + i);
        start("A");
        await();
        send("next", 1, 0);
        await();
        awaitOutput("group list", name + " +1 +0 ");
        if (!received.isEmpty()) throw new AssertionError("repeated: " + received);
    }

    private Runnable begin(int queues) throws Exception {
        admin("topic create NAME -q " + queues);
        Runnable stop = start("A");
        send("first", queues, 0);
        await();
        return stop;
    }

    private void configure(ClientConfig c, String tag) {
        c.setInstanceName(name + tag);
        c.setMqClientApiTimeout(30_000); // all members start at once, and start() throws if a route is late
        c.setPollNameServerInterval(REFRESH_MILLIS);
        c.setHeartbeatBrokerInterval(name.endsWith("version") ? 600_000 : 30_000);
    }

    /** Returns what stops the member. */
    private Runnable start(String tag) throws Exception {
        if (kind.startsWith("poll")) {
            var c = new DefaultLitePullConsumer(name, new Hook());
            if (kind.endsWith("broadcast")) {
                c.setMessageModel(Enum.valueOf(c.getMessageModel().getDeclaringClass(), "BROADCASTING"));
            }
            configure(c, tag);
            c.subscribe(name, tag);
            c.start();
            Runnable loop =
                    () -> {
                        while (tag.equals("A") && c.isRunning()) {
                            polling.acquireUninterruptibly();
                            try {
                                if (c.isRunning()) note(c.poll(200));
                            } finally {
                                polling.release();
                            }
                        }
                    };
            new Thread(loop).start();
            return c::shutdown;
        }
        var c = push = new DefaultMQPushConsumer(name, new Hook(), new AllocateMessageQueueAveragely());
        configure(c, tag);
        c.subscribe(name, tag);
        if (kind.equals("broadcast")) { // the class has moved between the versions
            c.setMessageModel(Enum.valueOf(c.getMessageModel().getDeclaringClass(), "BROADCASTING"));
        }
        if (kind.equals("pop")) { // 4.9 lacks the method
            c.getClass().getMethod("setClientRebalance", boolean.class).invoke(c, false);
        }
        MessageListenerOrderly orderly = (batch, context) -> note(batch) ? ConsumeOrderlyStatus.SUCCESS : null;
        MessageListenerConcurrently concurrent =
                (batch, context) -> note(batch) ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : null;
        if (kind.equals("orderly")) c.registerMessageListener(orderly);
        else c.registerMessageListener(concurrent);
        c.start();
        return c::shutdown;
    }

    /** Sees the first pull of queue 1 that is answered, and delays the reports of a slow member. */
    private final class Hook implements RPCHook {
        public void doBeforeRequest(String address, RemotingCommand request) {
            if (request.getCode() == GET_CONSUMER_RUNNING_INFO && name.endsWith("slow")) {
                CompletableFuture.runAsync(() -> {}, CompletableFuture.delayedExecutor(3, TimeUnit.SECONDS)).join();
            }
        }

        public void doAfterResponse(String address, RemotingCommand request, RemotingCommand response) {
            boolean placed = response != null && (response.getCode() == 19 || response.getCode() == 20);
            if (placed && "1".equals(request.getExtFields().get("queueId"))) pulling.countDown();
        }
    }

    private boolean note(List<MessageExt> batch) {
        if (batch.stream().anyMatch(m -> m.getProperty("POP_CK") == null)) pulled = true;
        return batch.stream().allMatch(m -> received.add(new String(m.getBody())));
    }

    private void send(String text, int queues, int delayLevel) throws Exception {
        for (int i = 0; i < 3 * queues; i++) {
            var m = new Message(name, "A", (text + i).getBytes());
            if (delayLevel > 0) m.setDelayTimeLevel(delayLevel);
            producer.send(m, new MessageQueue(name, System.getenv("BROKER_NAME"), i % queues));
            awaited.add(text + i);
        }
    }

    private void await() throws Exception {
        while (!awaited.isEmpty()) {
            String body = received.poll(90, TimeUnit.SECONDS);
            if (body == null) throw new AssertionError("missed: " + awaited);
            awaited.remove(body);
        }
        if (kind.equals("pop") && pulled) throw new AssertionError("it pulls");
    }

    private void awaitOutput(String line, String pattern) throws Exception {
        var ticks = new Semaphore(0);
        Executors.newSingleThreadScheduledExecutor().scheduleAtFixedRate(ticks::release, 1, 1, TimeUnit.SECONDS);
        for (int i = 0; !admin(line).matches("(?s).*" + pattern + ".*"); i++) {
            if (i == 60) throw new AssertionError(pattern + " is not in " + admin(line));
            ticks.acquire();
        }
    }

    private String admin(String line) throws Exception {
        return admin(line, 0);
    }

    private String admin(String line, int status) throws Exception {
        var command = new ArrayList<>(List.of(System.getenv("SKYLARK"), "admin", "--timeout", "1m"));
        command.addAll(List.of(line.replace("NAME", name).split(" ")));
        var process = new ProcessBuilder(command).redirectErrorStream(true).start();
        String out = new String(process.getInputStream().readAllBytes());
        if (process.waitFor() != status) throw new AssertionError(line + ": " + out);
        return out;
    }
}
