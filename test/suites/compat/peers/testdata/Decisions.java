import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.net.InetAddress;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.common.metrics.internals.PluginMetricsImpl;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.metadata.authorizer.StandardAcl;
import org.apache.kafka.metadata.authorizer.StandardAuthorizer;
import org.apache.kafka.server.authorizer.Action;
import org.apache.kafka.server.authorizer.AuthorizableRequestContext;
import org.apache.kafka.server.authorizer.AuthorizationResult;

/**
 * Answers questions about access as a broker of Apache Kafka does. The fields of a line are separated by tabs:
 *
 * <pre>
 * new                                                      forget all ACLs
 * acl TYPE NAME PATTERN PRINCIPAL HOST OPERATION PERMISSION
 * load                                                     the ACLs are complete
 * ask TYPE NAME USER ADDRESS OPERATION                     prints yes or no
 * any TYPE USER ADDRESS OPERATION                          the same for any name
 * </pre>
 */
public class Decisions {
    private final StandardAuthorizer authorizer = new StandardAuthorizer();
    private final Map<Uuid, StandardAcl> acls = new HashMap<>();

    private Decisions() {
        authorizer.configure(Map.of("super.users", "User:root", "node.id", "1", "process.roles", "broker"));
        authorizer.withPluginMetrics(new PluginMetricsImpl(new Metrics(), Map.of()));
    }

    public static void main(String[] args) throws IOException {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream out = new PrintStream(System.out, false, StandardCharsets.UTF_8);
        Decisions now = new Decisions();
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] field = line.split("\t", -1);
            switch (field[0]) {
                case "new" -> now = new Decisions();
                case "acl" -> now.add(field);
                case "load" -> now.load();
                case "ask" -> out.println(now.ask(field) ? "yes" : "no");
                case "any" -> out.println(now.any(field) ? "yes" : "no");
                default -> throw new IOException("unknown line: " + line);
            }
        }
        out.flush();
    }

    private void add(String[] f) {
        acls.put(Uuid.randomUuid(), new StandardAcl(type(f[1]), f[2], PatternType.fromCode(Byte.parseByte(f[3])), f[4], f[5],
            operation(f[6]), AclPermissionType.fromCode(Byte.parseByte(f[7]))));
    }

    private void load() {
        authorizer.loadSnapshot(acls);
        authorizer.completeInitialLoad();
    }

    private boolean ask(String[] f) throws IOException {
        ResourcePattern resource = new ResourcePattern(type(f[1]), f[2], PatternType.LITERAL);
        List<Action> actions = List.of(new Action(operation(f[5]), resource, 1, false, false));
        return authorizer.authorize(new Client(f[3], f[4]), actions).get(0) == AuthorizationResult.ALLOWED;
    }

    private boolean any(String[] f) throws IOException {
        return authorizer.authorizeByResourceType(new Client(f[2], f[3]), operation(f[4]), type(f[1])) == AuthorizationResult.ALLOWED;
    }

    private static ResourceType type(String code) {
        return ResourceType.fromCode(Byte.parseByte(code));
    }

    private static AclOperation operation(String code) {
        return AclOperation.fromCode(Byte.parseByte(code));
    }

    private record Client(KafkaPrincipal principal, InetAddress clientAddress) implements AuthorizableRequestContext {
        Client(String user, String address) throws IOException {
            this(new KafkaPrincipal(KafkaPrincipal.USER_TYPE, user), InetAddress.getByName(address));
        }

        public String listenerName() {
            return "SASL_SSL";
        }

        public SecurityProtocol securityProtocol() {
            return SecurityProtocol.SASL_SSL;
        }

        public int requestType() {
            return 0;
        }

        public int requestVersion() {
            return 0;
        }

        public String clientId() {
            return "test";
        }

        public int correlationId() {
            return 0;
        }
    }
}
