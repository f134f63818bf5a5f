package interop;

import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

import java.util.function.Consumer;

/** Runs Limited with a producer and a push consumer. */
final class LimitScenarios {
    private LimitScenarios() {}

    static void register(String name, Consumer<DefaultMQPushConsumer> setUp) {
        if (!Limited.REFUSAL.isEmpty()) Harness.add(name, 300, s -> run(s, name, setUp));
    }

    static String users(Scenario s) throws Exception {
        String topic = System.getenv("PREFIX") + "_users";
        Limited.Login login =
                user -> {
                    var p = s.raw(new DefaultMQProducer(s.id("PID"), signer(user)));
                    p.start();
                    return body -> p.send(new Message(topic, Clients.utf8(body)));
                };
        return Limited.users(login, user -> retry(s, user, topic));
    }

    private static AclClientRPCHook signer(String user) {
        return new AclClientRPCHook(new SessionCredentials(user, System.getenv("SECRET_KEY")));
    }

    /** The broker finds no such message, so the consumer sends copies to its retry topic. */
    private static void retry(Scenario s, String user, String topic) throws Exception {
        var strategy = new AllocateMessageQueueAveragely();
        var c = s.push(new DefaultMQPushConsumer(topic, signer(user), strategy));
        c.registerMessageListener(listener(false, body -> {}));
        c.start();
        var m = new MessageExt();
        m.setTopic(topic);
        m.setBody(Clients.utf8("m"));
        m.setMsgId("0");
        m.setKeys("k");
        m.setCommitLogOffset(1);
        for (int i = 0; i < 10; i++) c.sendMessageBack(m, 0, Cluster.brokerName);
        c.shutdown();
    }

    private static String run(Scenario s, String name, Consumer<DefaultMQPushConsumer> setUp)
            throws Throwable {
        String prefix = System.getenv("PREFIX"), topic = prefix + "_limited";
        var p = s.producer();
        var c = s.push(prefix + "_g_limited");
        setUp.accept(c);
        c.subscribe(topic, "*");
        Limited.Receiver receiver =
                take -> {
                    c.registerMessageListener(listener(name.endsWith("-pop"), take));
                    c.start();
                    return () -> false;
                };
        return new Limited().run(body -> p.send(new Message(topic, Clients.utf8(body))), receiver);
    }

    private static MessageListenerConcurrently listener(boolean pop, Consumer<String> take) {
        return (msgs, ctx) -> {
            for (MessageExt m : msgs) {
                boolean popped = m.getProperty("POP_CK") != null;
                take.accept((popped == pop ? "" : "wrong mode: ") + Clients.str(m));
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        };
    }
}
