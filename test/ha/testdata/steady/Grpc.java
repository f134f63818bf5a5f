import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.concurrent.Executors;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;

/** Remoting.java for the gRPC SDK. The first argument is the endpoint. */
public class Grpc {
    public static void main(String[] args) throws Exception {
        var sdk = ClientServiceProvider.loadService();
        String password = System.getProperty("password");
        var builder = ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(password != null);
        if (password != null) builder.setCredentialProvider(new StaticSessionCredentialsProvider("steady", password));
        var conf = builder.build();
        sdk.newPushConsumerBuilder().setClientConfiguration(conf).setConsumerGroup(args[1])
            .setSubscriptionExpressions(Map.of(args[1], FilterExpression.SUB_ALL)).setMessageListener(m -> {
                System.out.println("R " + StandardCharsets.UTF_8.decode(m.getBody()));
                return ConsumeResult.SUCCESS;
            }).build();
        var producer = sdk.newProducerBuilder().setClientConfiguration(conf).setTopics(args[1]).build();
        var senders = Executors.newCachedThreadPool(); // a send that hangs holds up no other
        for (;; Thread.sleep(20)) {
            String body = Long.toString(System.currentTimeMillis());
            senders.execute(() -> {
                try {
                    producer.send(sdk.newMessageBuilder().setTopic(args[1]).setBody(body.getBytes()).build());
                    System.out.println("S " + body);
                } catch (Exception e) {
                    System.out.println("E " + e);
                }
            });
        }
    }
}
