import java.util.concurrent.Executors;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/**
 * A producer and a push consumer with default settings. A body is the time in ms at which its send began. It prints "S body" for
 * each acknowledged message and "R body" for each delivery. Arguments: the name server, and the name of topic and groups.
 */
public class Remoting {
    public static void main(String[] args) throws Exception {
        String password = System.getProperty("password");
        var signer = password == null ? null : new AclClientRPCHook(new SessionCredentials("steady", password));
        var consumer = new DefaultMQPushConsumer(signer);
        consumer.setConsumerGroup(args[1]);
        consumer.setNamesrvAddr(args[0]);
        consumer.subscribe(args[1], "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(m -> System.out.println("R " + new String(m.getBody())));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        var producer = new DefaultMQProducer(args[1], signer);
        producer.setNamesrvAddr(args[0]);
        producer.start();
        var senders = Executors.newCachedThreadPool(); // a send that hangs holds up no other
        for (;; Thread.sleep(20)) {
            String body = Long.toString(System.currentTimeMillis());
            senders.execute(() -> {
                try {
                    SendStatus status = producer.send(new Message(args[1], body.getBytes())).getSendStatus();
                    System.out.println(status == SendStatus.SEND_OK ? "S " + body : "E " + status);
                } catch (Exception e) {
                    System.out.println("E " + e);
                }
            });
        }
    }
}
