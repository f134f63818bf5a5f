import java.util.concurrent.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.protocol.*;
import org.apache.rocketmq.remoting.protocol.heartbeat.MessageModel;

/** Two broadcasting consumers start before a message, and ask for the queue's end after it. One pulls only after a move. */
public class StaticBroadcast {
    static final CompletableFuture<Void> sent = new CompletableFuture<>();

    static class Member implements RPCHook {
        final DefaultMQPushConsumer consumer;
        final BlockingQueue<String> bodies = new LinkedBlockingQueue<>();
        final CompletableFuture<Void> hasEnd = new CompletableFuture<>();

        Member(String name, String topic) throws Exception {
            consumer = new DefaultMQPushConsumer(name, this);
            consumer.setInstanceName(name);
            consumer.setMessageModel(MessageModel.BROADCASTING);
            consumer.setPollNameServerInterval(1000);
            consumer.setHeartbeatBrokerInterval(1000);
            consumer.subscribe(topic, "*");
            consumer.setConsumeThreadMin(1);
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                messages.forEach(m -> bodies.add(new String(m.getBody())));
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
            consumer.start();
        }

        public void doBeforeRequest(String addr, RemotingCommand request) {
            if (request.getCode() == RequestCode.GET_MAX_OFFSET) sent.join();
        }

        public void doAfterResponse(String addr, RemotingCommand request, RemotingCommand response) {
            if (request.getCode() == RequestCode.GET_MAX_OFFSET) {
                consumer.suspend();
                hasEnd.complete(null);
            }
        }

        String next() throws Exception {
            consumer.resume();
            return bodies.poll(1, TimeUnit.MINUTES);
        }
    }

    public static void main(String[] args) throws Exception {
        System.setProperty("rocketmq.namesrv.addr", args[0]);
        DefaultMQProducer producer = new DefaultMQProducer("before");
        producer.start();
        producer.send(new Message(args[1], "early".getBytes()));
        Member prompt = new Member("prompt", args[1]), slow = new Member("slow", args[1]);
        producer.send(new Message(args[1], "first".getBytes()));
        sent.complete(null);
        CompletableFuture.allOf(prompt.hasEnd, slow.hasEnd).get(1, TimeUnit.MINUTES);
        System.out.println("prompt: " + prompt.next());

        System.in.read(); // the queue has moved
        producer = new DefaultMQProducer("after");
        producer.start();
        producer.send(new Message(args[1], "second".getBytes()));
        System.out.println("prompt: " + prompt.next() + ", slow: " + slow.next());
        System.exit(0);
    }
}
