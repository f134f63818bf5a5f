package interop;

/** Purges topics with the skylark program that PURGE_WITH names. */
final class Purge {
    private static final String PROGRAM = Harness.env("PURGE_WITH", "");

    static boolean available() {
        return !PROGRAM.isEmpty();
    }

    static void topic(String name) throws Exception {
        Process p =
                new ProcessBuilder(PROGRAM, "admin", "-n", Harness.NAMESRV, "topic", "purge", name, "--yes")
                        .redirectErrorStream(true)
                        .start();
        String output = new String(p.getInputStream().readAllBytes());
        Harness.check(p.waitFor() == 0, output);
    }
}
