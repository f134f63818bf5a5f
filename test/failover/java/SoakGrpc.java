import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;

/**
 * Producers and simple consumers of the gRPC SDK; see Lanes. Each argument is "kind,topic,lanes,proxies". stdin takes pause
 * and resume, which apply to the consumers, and stop.
 */
public class SoakGrpc {
    private static final ClientServiceProvider SDK = ClientServiceProvider.loadService();
    private static volatile boolean paused;

    public static void main(String[] args) throws Exception {
        for (String arg : args) {
            String[] a = arg.split(",");
            start(a[0], a[1], Integer.parseInt(a[2]), a[3]);
        }
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null && !line.equals("stop"); line = in.readLine()) {
            paused = line.equals("pause");
        }
        Runtime.getRuntime().halt(0);
    }

    private static void start(String kind, String topic, int lanes, String proxies) throws Exception {
        var user = new StaticSessionCredentialsProvider(System.getProperty("load.user"), System.getProperty("load.password"));
        var conf = ClientConfiguration.newBuilder().setEndpoints(proxies).setCredentialProvider(user);
        var producer = SDK.newProducerBuilder().setClientConfiguration(conf.build()).build();
        // A consumer does not start if its first request times out, and that one also loads the JVM's TLS classes.
        conf.setRequestTimeout(Duration.ofSeconds(10));
        SimpleConsumer consumer = SDK.newSimpleConsumerBuilder().setClientConfiguration(conf.build())
            .setConsumerGroup("G-" + topic).setAwaitDuration(Duration.ofSeconds(5))
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).build();
        new Thread(() -> consume(topic, consumer)).start();
        Lanes.start(topic, lanes, 1000, (lane, number, body) -> {
            var m = SDK.newMessageBuilder().setTopic(topic).setBody(body);
            if (kind.equals("fifo")) {
                m.setMessageGroup("lane" + 4 * lane); // the first two hash to different broker groups
            }
            producer.send(m.build());
            return -1;
        });
    }

    private static void consume(String topic, SimpleConsumer consumer) {
        while (true) {
            Lanes.sleep(100); // lets a batch gather
            if (paused) {
                continue;
            }
            try {
                List<CompletableFuture<Void>> acks = new ArrayList<>();
                for (MessageView m : consumer.receive(32, Duration.ofSeconds(10))) {
                    Lanes.consumed(StandardCharsets.UTF_8.decode(m.getBody()).toString());
                    acks.add(consumer.ackAsync(m));
                }
                acks.forEach(CompletableFuture::join);
            } catch (Exception e) {
                Lanes.failed("G-" + topic, e);
            }
        }
    }
}
