import java.util.List;
import java.util.Scanner;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.protocol.heartbeat.MessageModel;

/**
 * Sends and consumes every kind of message. The arguments are the name server, a user, its password, and the seconds of a long
 * timer. Standard input takes "long" and "short" for the delays, and "stop". It prints "sent KIND-N", "consumed KIND-N",
 * "stored BROKER", "ordered QUEUE N", "early KIND-N", "refused KIND-N ERROR" and "done COMMAND".
 * Two broadcasting consumers print "stayer KIND-N" and "leaver KIND-N". The second obeys "leave" and "return".
 */
public class Mixed {
    private static final List<String> KINDS =
        List.of("plain", "ordered", "delay", "timer", "committed", "checked", "aborted", "retry");
    private static String mode = "stop";

    public static void main(String[] args) throws Exception {
        var login = new AclClientRPCHook(new SessionCredentials(args[1], args[2]));
        var push = configure(new DefaultMQPushConsumer("push", login), args[0]);
        push.subscribe("Mixed", "*");
        push.registerMessageListener((MessageListenerConcurrently) (list, context) -> {
            MessageExt m = list.get(0);
            if (text(m).startsWith("retry") && m.getReconsumeTimes() == 0) {
                context.setDelayLevelWhenNextConsume(2);
                return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
            boolean early = System.currentTimeMillis() < Long.parseLong(m.getUserProperty("due")) - 1000; // the timer's step
            System.out.println((early ? "early " : "consumed ") + text(m));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        push.start();
        var orderly = configure(new DefaultMQPushConsumer("orderly", login), args[0]);
        orderly.subscribe("Orders", "*");
        orderly.registerMessageListener((MessageListenerOrderly) (list, context) -> {
            var q = context.getMessageQueue();
            System.out.println("ordered " + q.getBrokerName() + "/" + q.getQueueId() + " " + text(list.get(0)).split("-")[1]);
            System.out.println("consumed " + text(list.get(0)));
            return ConsumeOrderlyStatus.SUCCESS;
        });
        orderly.start();
        broadcaster("stayer", login, args[0]);
        var leaver = broadcaster("leaver", login, args[0]);
        var producer = configure(new TransactionMQProducer("mixed", login), args[0]);
        producer.setTransactionListener(new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message m, Object kind) {
                return kind.equals("checked") ? LocalTransactionState.UNKNOW : outcome(m);
            }

            public LocalTransactionState checkLocalTransaction(MessageExt m) {
                return outcome(m);
            }
        });
        producer.start();
        new Thread(() -> load(producer, Long.parseLong(args[3]))).start();
        for (Scanner in = new Scanner(System.in); in.hasNext(); ) {
            String command = in.next();
            switch (command) {
                case "leave" -> leaver.shutdown();
                case "return" -> leaver = broadcaster("leaver", login, args[0]);
                default -> {
                    synchronized (Mixed.class) {
                        mode = command;
                    }
                }
            }
            System.out.println("done " + command);
        }
        System.exit(0);
    }

    private static DefaultMQPushConsumer broadcaster(String name, AclClientRPCHook login, String namesrv) throws Exception {
        var member = configure(new DefaultMQPushConsumer("everyone", login), namesrv);
        member.setInstanceName(name);
        member.setMessageModel(MessageModel.BROADCASTING);
        member.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET); // RocketMQ would skip the first sends
        member.subscribe("Mixed", "*");
        member.registerMessageListener((MessageListenerConcurrently) (list, context) -> {
            System.out.println(name + " " + text(list.get(0)));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        member.start();
        return member;
    }

    private static <C extends ClientConfig> C configure(C client, String namesrv) {
        client.setNamesrvAddr(namesrv);
        client.setMqClientApiTimeout(20_000);
        client.setPollNameServerInterval(1000);
        client.setHeartbeatBrokerInterval(1000);
        return client;
    }

    private static String text(Message m) {
        return new String(m.getBody()).trim();
    }

    private static LocalTransactionState outcome(Message m) {
        return text(m).startsWith("aborted") ? LocalTransactionState.ROLLBACK_MESSAGE : LocalTransactionState.COMMIT_MESSAGE;
    }

    private static void load(TransactionMQProducer producer, long longSeconds) {
        for (int n = 0; ; n++) {
            String kind = KINDS.get(n % KINDS.size());
            try {
                Thread.sleep(20);
                send(producer, kind, n, longSeconds);
            } catch (Exception e) {
                System.out.println("refused " + kind + "-" + n + " " + e);
            }
        }
    }

    private static synchronized void send(TransactionMQProducer producer, String kind, int n, long longSeconds) throws Exception {
        if (mode.equals("stop")) {
            return;
        }
        byte[] body = (kind + "-" + n + " ".repeat(n % 7 * 1000)).getBytes(); // the longer ones are compressed
        Message m = new Message(kind.equals("ordered") ? "Orders" : "Mixed", body);
        boolean far = mode.equals("long") && n % 3 > 0;
        long due = System.currentTimeMillis() + 1000 * (far ? longSeconds : 5);
        switch (kind) {
            case "delay" -> m.setDelayTimeLevel(far ? 3 : 2);
            case "timer" -> m.setDeliverTimeMs(due);
            default -> due = 0;
        }
        m.putUserProperty("due", Long.toString(due));
        SendResult r = switch (kind) {
            case "ordered" -> producer.send(m, (queues, message, key) -> queues.get((int) key % queues.size()), n % 11);
            case "committed", "checked", "aborted" -> producer.sendMessageInTransaction(m, kind);
            default -> producer.send(m);
        };
        if (r.getSendStatus() == SendStatus.SEND_OK && !kind.equals("aborted")) {
            System.out.println("sent " + text(m));
            System.out.println("stored " + r.getMessageQueue().getBrokerName());
        }
    }
}
