import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/** Sends and consumes until a line comes on stdin. Then that group and a new one must have every acknowledged message. */
public class StaticLoad {
    static Set<String> consume(String namesrv, String topic, String group) throws Exception {
        Set<String> seen = ConcurrentHashMap.newKeySet();
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(namesrv);
        consumer.setPollNameServerInterval(500);
        consumer.setHeartbeatBrokerInterval(1000);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "A");
        consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
            messages.forEach(m -> seen.add(new String(m.getBody())));
            return ConsumeOrderlyStatus.SUCCESS;
        });
        consumer.start();
        return seen;
    }

    public static void main(String[] args) throws Exception {
        Set<String> sent = ConcurrentHashMap.newKeySet(), live = consume(args[0], args[1], "GID_live");
        DefaultMQProducer producer = new DefaultMQProducer("PID_static");
        producer.setNamesrvAddr(args[0]);
        producer.setPollNameServerInterval(500);
        producer.start();
        for (int i = 0; System.in.available() == 0; i++) {
            try {
                producer.send(new Message(args[1], "A", ("m" + i).getBytes()));
                sent.add("m" + i);
            } catch (Exception e) {
                // The route is out of date, or a broker is being replaced.
            }
            Thread.sleep(20);
        }
        long deadline = System.currentTimeMillis() + 90_000;
        for (Set<String> seen : List.of(live, consume(args[0], args[1], "GID_late"))) {
            while (!seen.containsAll(sent) && System.currentTimeMillis() < deadline) {
                Thread.sleep(100);
            }
            System.out.printf("sent %d, missing %d%n", sent.size(), sent.stream().filter(m -> !seen.contains(m)).count());
        }
        System.exit(0);
    }
}
