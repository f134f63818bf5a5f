package interop;

import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Checks what the skylark program that STORY_WITH names tells of messages and clients. */
final class Story {
    private static final String PROGRAM = Harness.env("STORY_WITH", "");

    static boolean available() {
        return !PROGRAM.isEmpty();
    }

    /** Repeats an admin command until its output matches. */
    static Matcher await(String command, String pattern) throws Throwable {
        List<String> args = new ArrayList<>(List.of(PROGRAM, "admin", "-n", Harness.NAMESRV, "--timeout", "30s"));
        args.addAll(List.of(command.split(" ")));
        Matcher m = Pattern.compile(pattern, Pattern.DOTALL).matcher("");
        Harness.until(
                60000,
                pattern,
                () -> {
                    Process p = new ProcessBuilder(args).redirectErrorStream(true).start();
                    String output = new String(p.getInputStream().readAllBytes());
                    p.waitFor();
                    System.err.println(output);
                    return m.reset(output).find();
                });
        return m;
    }

    /** Checks the report of a group's only member, and returns its id. */
    static String client(String group, String pattern) throws Throwable {
        String id = await("client list --search " + group, "consumer +\\S+ +(\\S+)").group(1);
        await("client get --threads " + group + " " + id, pattern + ".*\nthreads:\n.*java\\.lang\\.Thread");
        return id;
    }
}
