package interop;

import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.protocol.heartbeat.MessageModel;

import java.util.List;
import java.util.concurrent.locks.LockSupport;

/** Runs a consumer for each argument GROUP:TOPIC:TAG:HABIT of TestDiagnoses, until it is killed. */
public final class Patients {
    public static void main(String[] args) throws Exception {
        for (String arg : args) {
            String[] p = arg.split(":");
            if (p[3].equals("poll")) poll(p[0], p[1], p[2]);
            else push(p[0], p[1], p[2], p[3]);
        }
    }

    private static void poll(String group, String topic, String tag) throws Exception {
        var c = new DefaultLitePullConsumer(group);
        c.setInstanceName(group + tag);
        c.subscribe(topic, tag);
        c.start();
        Runnable loop =
                () -> {
                    while (true) c.poll(100);
                };
        new Thread(loop).start();
    }

    private static final class FirstQueueOnly extends AllocateMessageQueueAveragely {
        @Override
        public List<MessageQueue> allocate(String g, String id, List<MessageQueue> all, List<String> ids) {
            return all.subList(0, 1);
        }
    }

    private static void push(String group, String topic, String tag, String habit) throws Exception {
        var c = new DefaultMQPushConsumer(group);
        c.setInstanceName(group + tag);
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        c.setConsumeThreadMin(habit.equals("hang-once") ? 4 : 1);
        c.subscribe(topic, tag);
        if (habit.equals("broadcast")) c.setMessageModel(MessageModel.BROADCASTING);
        if (habit.equals("partial")) c.setAllocateMessageQueueStrategy(new FirstQueueOnly());
        MessageListenerOrderly orderly =
                (batch, context) ->
                        habit.equals("stuck")
                                ? ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT
                                : ConsumeOrderlyStatus.SUCCESS;
        MessageListenerConcurrently concurrent =
                (batch, context) -> {
                    if (habit.equals("slow")) LockSupport.parkNanos(200_000_000);
                    while (habit.equals("hang")) LockSupport.park();
                    while (habit.equals("hang-once") && batch.get(0).getQueueOffset() == 3) LockSupport.park();
                    return habit.equals("fail")
                            ? ConsumeConcurrentlyStatus.RECONSUME_LATER
                            : ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
                };
        if (habit.equals("ordered") || habit.equals("stuck")) c.registerMessageListener(orderly);
        else c.registerMessageListener(concurrent);
        c.start();
    }
}
