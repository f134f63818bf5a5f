package interop;

import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.*;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;

/** Runs a gRPC consumer for each argument GROUP:TOPIC:TAG:HABIT of TestDiagnoses, until it is killed. */
public final class Patients {
    public static void main(String[] args) throws Exception {
        var conf =
                ClientConfiguration.newBuilder()
                        .setEndpoints(System.getenv("ENDPOINT"))
                        .setRequestTimeout(Duration.ofSeconds(30))
                        .enableSsl(false)
                        .build();
        for (String arg : args) {
            String[] p = arg.split(":");
            ClientServiceProvider.loadService()
                    .newPushConsumerBuilder()
                    .setClientConfiguration(conf)
                    .setConsumerGroup(p[0])
                    .setSubscriptionExpressions(Map.of(p[1], new FilterExpression(p[2])))
                    .setConsumptionThreadCount(1)
                    .setMessageListener(m -> handle(p[3]))
                    .build();
        }
        Thread.currentThread().join();
    }

    private static ConsumeResult handle(String habit) {
        if (habit.equals("slow")) LockSupport.parkNanos(200_000_000);
        while (habit.equals("hang")) LockSupport.park();
        return habit.equals("fail") || habit.equals("stuck") ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
    }
}
