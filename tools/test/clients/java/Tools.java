import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Apache Kafka's command-line tools one after another in one JVM, because starting a JVM takes longer than most
 * commands. Each input line is a JSON array of a main class and its arguments. Each output line is {"status", "output"}.
 */
public class Tools {
    public static void main(String[] args) throws Exception {
        ObjectMapper json = new ObjectMapper();
        PrintStream results = System.out;
        ByteArrayOutputStream output = new ByteArrayOutputStream();
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = commands.readLine()) != null; output.reset()) {
            redirect(output);
            int status = run(json.readValue(line, String[].class));
            results.println(json.writeValueAsString(Map.of("status", status, "output", output.toString())));
        }
    }

    static void redirect(OutputStream to) {
        System.setOut(new PrintStream(to, true));
        System.setErr(System.out);
    }

    /** Returns the status with which the tool's own process would have exited. */
    static int run(String[] command) throws ReflectiveOperationException {
        AtomicReference<Integer> status = new AtomicReference<>();
        Exit.setExitProcedure((code, message) -> {
            // A tool may catch the error below, print it and exit again.
            status.compareAndSet(null, code);
            redirect(OutputStream.nullOutputStream());
            throw new Error("exit");
        });
        Method main = Class.forName(command[0]).getMethod("main", String[].class);
        try {
            main.invoke(null, (Object) Arrays.copyOfRange(command, 1, command.length));
        } catch (InvocationTargetException e) {
            if (status.compareAndSet(null, 1)) {
                e.getCause().printStackTrace();
            }
        }
        status.compareAndSet(null, 0);
        return status.get();
    }
}
