import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;

/**
 * A simple consumer of the gRPC SDK. It prints "R key" for each delivery and "A key" for each ack that succeeded, and receives
 * again only when all acks are answered, so the lines are in their true order. It ends with a line on stdin.
 *
 * Arguments: proxy, topic, group, request timeout in ms, invisible time in ms, and the prefix of the keys whose first delivery
 * is not acknowledged.
 */
public class Receive {
    private static final int BATCH = 32;
    private static final PrintStream OUT = new PrintStream(System.out, true, StandardCharsets.UTF_8);

    public static void main(String[] args) throws Exception {
        String user = System.getProperty("load.user");
        var conf = ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(user != null)
            .setRequestTimeout(Duration.ofMillis(Long.parseLong(args[3])));
        if (user != null) {
            conf.setCredentialProvider(new StaticSessionCredentialsProvider(user, System.getProperty("load.password")));
        }
        SimpleConsumer consumer = ClientServiceProvider.loadService().newSimpleConsumerBuilder()
            .setClientConfiguration(conf.build()).setConsumerGroup(args[2]).setAwaitDuration(Duration.ofSeconds(5))
            .setSubscriptionExpressions(Map.of(args[1], FilterExpression.SUB_ALL)).build();
        OUT.println("started");
        new Thread(() -> consume(consumer, Duration.ofMillis(Long.parseLong(args[4])), args[5])).start();
        System.in.read();
        Runtime.getRuntime().halt(0);
    }

    private static void consume(SimpleConsumer consumer, Duration invisible, String markerPrefix) {
        Set<String> markers = new HashSet<>();
        while (true) {
            List<CompletableFuture<Void>> acks = new ArrayList<>();
            List<MessageView> batch = receive(consumer, invisible);
            batch.forEach(m -> OUT.println("R " + key(m)));
            for (MessageView m : batch) {
                String key = key(m);
                if (!key.startsWith(markerPrefix) || !markers.add(key)) {
                    acks.add(consumer.ackAsync(m).handle((none, e) -> {
                        OUT.println(e == null ? "A " + key : "E " + key + " " + e);
                        return null;
                    }));
                }
            }
            acks.forEach(CompletableFuture::join);
        }
    }

    private static List<MessageView> receive(SimpleConsumer consumer, Duration invisible) {
        try {
            Thread.sleep(20); // lets a batch gather, and paces the tries while the group has no master
            return consumer.receive(BATCH, invisible);
        } catch (Exception e) { // a missed deadline is no ClientException
            OUT.println("E " + e);
            return List.of();
        }
    }

    private static String key(MessageView m) {
        return StandardCharsets.UTF_8.decode(m.getBody()).toString().split(" ", 2)[0];
    }
}
