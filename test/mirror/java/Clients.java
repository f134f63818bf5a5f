import java.util.List;
import java.util.Scanner;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/**
 * A producer and a push consumer of the topic Java. Standard input takes "produce NAMESRV" and "consume NAMESRV", with "-" to
 * stop. It prints "sent N", "consumed N", "refused N" and "done COMMAND". Every tenth message fails at its first attempt.
 */
public class Clients {
    private static DefaultMQProducer producer;
    private static DefaultMQPushConsumer consumer;

    public static void main(String[] args) throws Exception {
        new Thread(Clients::load).start();
        for (Scanner in = new Scanner(System.in); in.hasNext(); ) {
            String verb = in.next(), namesrv = in.next();
            if (verb.equals("produce")) {
                produce(namesrv);
            } else {
                consume(namesrv);
            }
            System.out.println("done " + verb + " " + namesrv);
        }
        System.exit(0);
    }

    private static void load() {
        for (int n = 0; ; n++) {
            try {
                Thread.sleep(20);
                send(n);
            } catch (Exception e) {
                System.out.println("refused " + n);
            }
        }
    }

    private static synchronized void send(int n) throws Exception {
        byte[] body = (n + " ".repeat(n % 7 * 1000)).getBytes(); // the longer ones are compressed
        Message m = new Message("Java", "tag", "k" + n, body);
        List<Message> batch = List.of(new Message("Java", "other", body), m);
        if (producer != null && (n % 10 == 3 ? producer.send(batch) : producer.send(m)).getSendStatus() == SendStatus.SEND_OK) {
            System.out.println("sent " + n);
        }
    }

    private static synchronized void produce(String namesrv) throws Exception {
        if (producer != null) {
            producer.shutdown();
            producer = null;
        }
        if (!namesrv.equals("-")) {
            producer = new DefaultMQProducer("java-producer");
            producer.setNamesrvAddr(namesrv);
            producer.setMqClientApiTimeout(20_000);
            producer.setPollNameServerInterval(1000);
            producer.start();
        }
    }

    private static void consume(String namesrv) throws Exception {
        if (namesrv.equals("-")) {
            consumer.shutdown();
            return;
        }
        consumer = new DefaultMQPushConsumer("push");
        consumer.setNamesrvAddr(namesrv);
        consumer.setMqClientApiTimeout(20_000);
        consumer.setPollNameServerInterval(1000);
        consumer.setHeartbeatBrokerInterval(1000); // a new master serves no pull before one
        consumer.setAwaitTerminationMillisWhenShutdown(5000);
        consumer.subscribe("Java", "tag");
        consumer.registerMessageListener((MessageListenerConcurrently) (list, context) -> {
            String n = new String(list.get(0).getBody()).trim();
            if (n.endsWith("0") && list.get(0).getReconsumeTimes() == 0) {
                context.setDelayLevelWhenNextConsume(2);
                return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
            System.out.println("consumed " + n);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }
}
