// Writes kafka-4.4-decisions.txt: random sets of ACLs, and what Kafka's StandardAuthorizer decides with them.
//
//   java -cp 'KAFKA/lib/*' Oracle.java > kafka-4.4-decisions.txt
import java.lang.reflect.Proxy;
import java.net.InetAddress;
import java.util.*;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.common.metrics.internals.PluginMetricsImpl;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.metadata.authorizer.*;
import org.apache.kafka.server.authorizer.*;

public class Oracle {
    static final Random random = new Random(1);
    static final String[] USERS = {"a", "b"}, HOSTS = {"10.0.0.0", "10.0.1.255", "2001:db8::1"}, NAMES = {"f", "foo", "foob", "g", "*"};
    static final AclOperation[] OPERATIONS = {AclOperation.READ, AclOperation.WRITE, AclOperation.DESCRIBE, AclOperation.DESCRIBE_CONFIGS};

    @SafeVarargs
    static <T> T pick(T... values) {
        return values[random.nextInt(values.length)];
    }

    public static void main(String[] args) throws Exception {
        System.out.println("# Made by Oracle.java. allow.everyone.if.no.acl.found | ACL | ... | decisions, in the order of its loops");
        for (int set = 0; set < 200; set++) {
            boolean open = random.nextInt(3) == 0;
            StandardAuthorizer authorizer = new StandardAuthorizer();
            authorizer.configure(Map.of("allow.everyone.if.no.acl.found", "" + open));
            authorizer.withPluginMetrics(new PluginMetricsImpl(new Metrics(), Map.of()));
            StringBuilder line = new StringBuilder(open + "|");
            for (StandardAcl acl : randomAcls()) {
                authorizer.addAcl(Uuid.randomUuid(), acl);
                line.append(String.format("%d %d %s %s %s %d %d|", acl.resourceType().code(), acl.patternType().code(), acl.resourceName(),
                    acl.principal(), acl.host(), acl.operation().code(), acl.permissionType().code()));
            }
            authorizer.completeInitialLoad();
            for (String user : USERS)
                for (String host : HOSTS)
                    for (AclOperation operation : OPERATIONS)
                        decide(authorizer, context(user, InetAddress.getByName(host)), operation, line);
            System.out.println(line);
        }
    }

    static Set<StandardAcl> randomAcls() {
        Set<StandardAcl> acls = new LinkedHashSet<>();
        for (int n = random.nextInt(16); n > 0; n--) {
            acls.add(new StandardAcl(
                pick(ResourceType.TOPIC, ResourceType.TOPIC, ResourceType.TOPIC, ResourceType.GROUP),
                pick("f", "fo", "foo", "foob", "g", "h", "*"),
                pick(PatternType.LITERAL, PatternType.PREFIXED),
                pick("User:a", "User:a", "User:b", "User:*", "Group:a"),
                pick("*", "*", "*", "10.0.0.0", "10.0.0.0/24", "10.0.0.7/23", "0.0.0.0/0", "2001:db8:0:0:0:0:0:1", "2001:db8::/32", "::/0", "localhost"),
                random.nextBoolean() ? pick(AclOperation.ALL, AclOperation.WRITE) : AclOperation.fromCode((byte) (3 + random.nextInt(9))),
                pick(AclPermissionType.ALLOW, AclPermissionType.ALLOW, AclPermissionType.DENY)));
        }
        return acls;
    }

    static void decide(Authorizer authorizer, AuthorizableRequestContext context, AclOperation operation, StringBuilder line) {
        for (String name : NAMES) {
            Action action = new Action(operation, new ResourcePattern(ResourceType.TOPIC, name, PatternType.LITERAL), 1, false, false);
            line.append(authorizer.authorize(context, List.of(action)).get(0) == AuthorizationResult.ALLOWED ? 1 : 0);
        }
        if (operation == AclOperation.WRITE)
            line.append(authorizer.authorizeByResourceType(context, operation, ResourceType.TOPIC) == AuthorizationResult.ALLOWED ? 1 : 0);
    }

    static AuthorizableRequestContext context(String user, InetAddress address) {
        return (AuthorizableRequestContext) Proxy.newProxyInstance(Oracle.class.getClassLoader(), new Class<?>[] {AuthorizableRequestContext.class},
            (proxy, method, arguments) -> switch (method.getName()) {
                case "principal" -> new KafkaPrincipal("User", user);
                case "clientAddress" -> address;
                default -> 0;
            });
    }
}
