import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.errors.*;

/** The Java client: features that Chronik lacks fail with an error that names the cause, not a timeout. Args: bootstrap. */
public class Missing {
    static void fails(String what, Class<? extends Exception> type, String text, Callable<?> call) {
        try {
            call.call();
        } catch (Exception e) {
            Throwable cause = e instanceof ExecutionException ? e.getCause() : e;
            StringBuilder all = new StringBuilder();
            for (Throwable t = cause; t != null; t = t.getCause()) all.append(t.getMessage()).append('\n');
            if (!type.isInstance(cause) || !all.toString().contains(text)) throw new AssertionError(what, e);
            return;
        }
        throw new AssertionError(what + ": no error");
    }

    public static void main(String[] args) throws Exception {
        Compat.bootstrap = args[0];
        try (Admin a = Admin.create(Compat.props())) {
            fails("ACLs", SecurityDisabledException.class, "only superusers can list users and ACLs", () -> a.describeAcls(AclBindingFilter.ANY).values().get());
            if (!a.describeUserScramCredentials().all().get().isEmpty()) throw new AssertionError("a cluster without security has users");
            Map<String, Callable<?>> unserved = Map.of(
                    "tokens", () -> a.describeDelegationToken().delegationTokens().get(),
                    "features", () -> a.updateFeatures(Map.of("group.version", new FeatureUpdate((short) 1, FeatureUpdate.UpgradeType.UPGRADE)), new UpdateFeaturesOptions()).all().get());
            for (Map.Entry<String, Callable<?>> e : unserved.entrySet())
                fails(e.getKey(), UnsupportedVersionException.class, "", e.getValue());
        }
        try (Admin a = Admin.create(Compat.props("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.jaas.config",
                "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"u\" password=\"p\";"))) {
            fails("SASL", IllegalSaslStateException.class, "enabled mechanisms are []", () -> a.describeCluster().nodes().get());
        }
        try (Admin a = Admin.create(Compat.props("security.protocol", "SSL"))) {
            fails("TLS", SslAuthenticationException.class, "handshake_failure", () -> a.describeCluster().nodes().get());
        }
        System.out.println("missing features (Java client): ok");
    }
}
