import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

/** Sends once to the broker "stale" and prints the refusal, then 20 times wherever the client chooses. */
public class Send {
    public static void main(String[] args) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("retry");
        producer.setNamesrvAddr(args[0]);
        producer.setSendMsgTimeout(30_000);
        producer.start();
        try {
            try {
                producer.send(new Message("T", new byte[1]), new MessageQueue("T", "stale", 0));
            } catch (MQBrokerException e) {
                System.out.println("refused with " + e.getResponseCode());
            }
            for (int i = 0; i < 20; i++) {
                System.out.println(producer.send(new Message("T", new byte[1])).getSendStatus());
            }
        } finally {
            producer.shutdown();
        }
    }
}
