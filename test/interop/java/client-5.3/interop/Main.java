package interop;

/** The 5.x client: what both clients have, then its own. */
public final class Main {
    private Main() {}

    public static void main(String[] args) throws Exception {
        Cluster.discover();
        Common.register();
        FiveScenarios.register();
        PopScenarios.register();
        LimitScenarios.register("limited-pop", c -> c.setClientRebalance(false));
        Harness.main();
    }
}
