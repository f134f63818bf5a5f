import java.util.concurrent.Semaphore;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/** Signed asynchronous sends over TLS. Arguments: name server, user, password, topic, count, body bytes, sends in flight. */
public class JavaSends {
    public static void main(String[] args) throws Exception {
        var producer = new DefaultMQProducer("compare", new AclClientRPCHook(new SessionCredentials(args[1], args[2])));
        producer.setNamesrvAddr(args[0]);
        producer.setUseTLS(true);
        producer.setSendMsgTimeout(10_000);
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> fail(e));
        producer.start();
        byte[] body = new byte[Integer.parseInt(args[5])];
        int window = Integer.parseInt(args[6]);
        var free = new Semaphore(window);
        var callback = new SendCallback() {
            public void onSuccess(SendResult result) {
                if (result.getSendStatus() != SendStatus.SEND_OK) {
                    fail(new IllegalStateException(result.toString()));
                }
                free.release();
            }

            public void onException(Throwable e) {
                fail(e);
            }
        };
        for (int left = Integer.parseInt(args[4]); left > 0; left--) {
            free.acquire();
            producer.send(new Message(args[3], body), callback);
        }
        free.acquire(window);
        Runtime.getRuntime().halt(0);
    }

    static void fail(Throwable e) {
        e.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
