// Runs Kafka's benchmarks one after another in one JVM, so that the client stays warm too.
// Each line of input has a tool's class and its arguments. The line `done` follows its output.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.Method;
import java.util.Arrays;

public class Benchmarks {
    public static void main(String[] unused) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" +");
            // This tool's `main` would end the JVM.
            String name = words[0].equals("EndToEndLatency") ? "execute" : "main";
            Class<?> tool = Class.forName("org.apache.kafka.tools." + words[0]);
            Method entry = tool.getDeclaredMethod(name, String[].class);
            entry.setAccessible(true);
            entry.invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
            System.out.println("done");
        }
    }
}
