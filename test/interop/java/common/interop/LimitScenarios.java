package interop;

import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

import java.util.function.Consumer;

/** Runs Limited with a producer and a push consumer. */
final class LimitScenarios {
    private LimitScenarios() {}

    static void register(String name, Consumer<DefaultMQPushConsumer> setUp) {
        if (!Limited.REFUSAL.isEmpty()) Harness.add(name, 300, s -> run(s, name, setUp));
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
