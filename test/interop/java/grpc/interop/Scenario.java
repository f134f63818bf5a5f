package interop;

import static interop.Harness.env;

import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/**
 * A scenario's topic PREFIX_name and group PREFIX_g_name, which exist already, with the clients that
 * end with it. They connect to ENDPOINT, with TLS and as ACCESS_KEY and SECRET_KEY if these are set.
 */
final class Scenario {
    private static final ClientServiceProvider API = ClientServiceProvider.loadService();

    String user = env("ACCESS_KEY", "");
    String password = env("SECRET_KEY", "");
    int attempts = 3;

    final String topic;
    final String group;
    private final List<AutoCloseable> open = new ArrayList<>();

    Scenario(String name) {
        topic = env("PREFIX", "G") + "_" + name;
        group = env("PREFIX", "G") + "_g_" + name;
    }

    private ClientConfiguration conf() {
        var b =
                ClientConfiguration.newBuilder()
                        .setEndpoints(env("ENDPOINT", "127.0.0.1:8081"))
                        .setRequestTimeout(Duration.ofSeconds(10))
                        .enableSsl(!user.isEmpty());
        if (!user.isEmpty())
            b.setCredentialProvider(new StaticSessionCredentialsProvider(user, password));
        return b.build();
    }

    private <C extends AutoCloseable> C keep(C client) {
        open.add(client);
        return client;
    }

    Producer producer() throws Exception {
        return keep(
                API.newProducerBuilder()
                        .setClientConfiguration(conf())
                        .setTopics(topic)
                        .setMaxAttempts(attempts)
                        .setTransactionChecker(m -> TransactionResolution.COMMIT)
                        .build());
    }

    SimpleConsumer simple(FilterExpression e) throws Exception {
        return keep(
                API.newSimpleConsumerBuilder()
                        .setClientConfiguration(conf())
                        .setConsumerGroup(group)
                        .setAwaitDuration(Duration.ofSeconds(2))
                        .setSubscriptionExpressions(Map.of(topic, e))
                        .build());
    }

    void push(MessageListener listener) throws Exception {
        push(FilterExpression.SUB_ALL, listener);
    }

    void push(FilterExpression e, MessageListener listener) throws Exception {
        keep(
                API.newPushConsumerBuilder()
                        .setClientConfiguration(conf())
                        .setConsumerGroup(group)
                        .setSubscriptionExpressions(Map.of(topic, e))
                        .setMessageListener(listener)
                        .build());
    }

    LitePushConsumer lite(MessageListener listener) throws Exception {
        return keep(
                API.newLitePushConsumerBuilder()
                        .setClientConfiguration(conf())
                        .setConsumerGroup(group)
                        .bindTopic(topic)
                        .setMessageListener(listener)
                        .build());
    }

    MessageBuilder message(String body) {
        return API.newMessageBuilder()
                .setTopic(topic)
                .setBody(body.getBytes(StandardCharsets.UTF_8));
    }

    /** Runs a command of skylark admin, with the scenario's names in place of TOPIC and GROUP. */
    void admin(String line) throws Exception {
        var command = new ArrayList<>(List.of(env("CHANGE_WITH", ""), "admin", "--timeout", "1m"));
        command.addAll(List.of(line.replace("TOPIC", topic).replace("GROUP", group).split(" ")));
        var process = new ProcessBuilder(command).redirectErrorStream(true).start();
        String out = new String(process.getInputStream().readAllBytes());
        if (process.waitFor() != 0) throw new AssertionError(line + ": " + out);
    }

    void close() {
        for (AutoCloseable c : open) {
            try {
                c.close();
            } catch (Exception e) {
                System.err.println(topic + ": " + e);
            }
        }
    }
}
