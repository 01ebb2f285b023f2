import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.types.Row;

/**
 * Runs Flink SQL on an embedded cluster. Each line of input is a JSON request, and gets one line with `rows` or `error`.
 *
 * <p>A request has `settings` and `statements`, and returns the rows of the last statement. With `detach`, that statement's job continues
 * to run. A request with `savepoints`, which is a directory, stops that job and returns the path of its savepoint.
 */
public class Shell {
    static class Request {
        public Map<String, String> settings = new LinkedHashMap<>();
        public List<String> statements = new ArrayList<>();
        public boolean detach;
        public String savepoints;
    }

    private static JobClient job;

    public static void main(String[] arguments) throws Exception {
        var json = new ObjectMapper();
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            Map<String, Object> response;
            try {
                response = Map.of("rows", run(json.readValue(line, Request.class)));
            } catch (Exception | LinkageError error) {
                var trace = new StringWriter();
                error.printStackTrace(new PrintWriter(trace));
                response = Map.of("error", trace.toString());
            }
            System.out.write(json.writeValueAsBytes(response));
            System.out.println();
        }
        System.exit(0);
    }

    private static List<List<Object>> run(Request request) throws Exception {
        if (request.savepoints != null) {
            return List.of(List.of(job.stopWithSavepoint(false, request.savepoints, SavepointFormatType.CANONICAL).get()));
        }
        var environment = TableEnvironment.create(Configuration.fromMap(request.settings));
        var last = request.statements.remove(request.statements.size() - 1);
        request.statements.forEach(environment::executeSql);
        var result = environment.executeSql(last);
        var rows = new ArrayList<List<Object>>();
        if (request.detach) {
            job = result.getJobClient().orElseThrow();
            return rows;
        }
        // The iterator waits for the job. `await` would never return for a query without rows.
        // Closing the iterator would cancel the job, whose cluster has already shut down.
        result.collect().forEachRemaining(row -> rows.add(fields(row)));
        return rows;
    }

    private static List<Object> fields(Row row) {
        var fields = new ArrayList<Object>();
        for (int index = 0; index < row.getArity(); index++) {
            fields.add(row.getField(index));
        }
        return fields;
    }
}
