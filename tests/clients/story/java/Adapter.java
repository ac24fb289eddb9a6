import com.google.gson.Gson;
import com.google.gson.JsonObject;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import javax.net.ssl.SSLContext;

/** The protocol of the story's adapters, as ../README.md describes it. */
abstract class Adapter {
    private static final Gson GSON = new Gson();

    /** A request of the story. Each operation uses only some of the fields. */
    static final class Request {
        long id;
        String op, name, transport, connection_string, host, device, text, topic;
        Map<String, String> devices, settings;
        boolean multiplexed;
        Long token_seconds;
    }

    abstract void handle(Request request) throws Exception;

    /** Handles each request on its own thread, until standard input ends. */
    final void serve() throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            var request = GSON.fromJson(line, Request.class);
            new Thread(() -> respond(request), request.name).start();
        }
        Runtime.getRuntime().halt(0);
    }

    private void respond(Request request) {
        var response = new JsonObject();
        response.addProperty("id", request.id);
        try {
            handle(request);
        } catch (Throwable error) {
            response.addProperty("error", describe(error));
        }
        System.out.println(response);
    }

    static void emit(String event, String name, Object text) {
        System.out.println(GSON.toJson(Map.of("event", event, "name", name, "text", String.valueOf(text))));
    }

    static String describe(Throwable error) {
        if (error == null) return "";
        return error + (error.getCause() == null ? "" : ", caused by " + describe(error.getCause()));
    }

    /** Version 1 ignores the JVM's trust store unless it is given a context, and cannot use TLS 1.3 for AMQP. */
    static SSLContext tls12() throws Exception {
        var context = SSLContext.getInstance("TLSv1.2");
        context.init(null, null, null);
        return context;
    }
}
