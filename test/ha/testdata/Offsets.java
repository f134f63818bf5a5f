import java.util.Scanner;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * For each queue id on standard input, prints what a rebalance would learn of the group's offset: the offset, -1 for none, or -2
 * if it has to ask again. Arguments: the name server, and the name of topic and group.
 */
public class Offsets {
    public static void main(String[] args) throws Exception {
        var consumer = new DefaultMQPullConsumer(args[1]);
        consumer.setNamesrvAddr(args[0]);
        consumer.start();
        for (var in = new Scanner(System.in); in.hasNextInt();) {
            System.out.println("offset " + consumer.fetchConsumeOffset(new MessageQueue(args[1], "broker-a", in.nextInt()), true));
        }
        System.exit(0);
    }
}
