package environment

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"millrace/broker"
	"millrace/broker/base/config"
)

const (
	kafkaPrefix   = "KAFKA_"
	bitnamiPrefix = "KAFKA_CFG_"
)

var (
	// imageVariable matches the variables that the images or their JVM read.
	imageVariable = regexp.MustCompile(`^(KAFKA_|CONFLUENT_|BITNAMI_|JMX_|ZOOKEEPER_)|^(CLUSTER_ID|ALLOW_PLAINTEXT_LISTENER|EXTRA_ARGS|JAVA_TOOL_OPTIONS|LOG_DIR)$`)

	// notConfig matches the KAFKA_* variables that name no broker config. Some are read by other steps.
	notConfig = anyOf(kafkaPrefix,
		// The JVM and Kafka's scripts.
		`(.*_)?OPTS`, `JMX_.*`, `(TOOLS_)?LOG4J_.*`, `HOME`, `VERSION`, `DEBUG`,
		// The secrets directory.
		`SSL_(KEY|KEYSTORE|TRUSTSTORE)_(FILENAME|CREDENTIALS)`,
		// Bitnami's own.
		`(CLIENT|INTER_BROKER|CONTROLLER|BROKER)_(USERS?|PASSWORDS?)(_FILE)?`, `CERTIFICATE_PASSWORD(_FILE)?`, `TLS_.*`, `KRAFT_.*`,
		`CLUSTER_ID(_FILE)?`, `OPTS_FILE`, `ENABLE_KRAFT`, `INITIAL_CONTROLLERS(_FILE)?`, `CLIENT_(LISTENER(_NAME)?|SASL_MECHANISM)`, `MOUNTED_CONF_DIR`,
		// Configs that Kafka no longer has.
		`(CFG_)?ADVERTISED_(HOST_NAME|PORT)`,
		// Clients, which often share an env file with the broker.
		`SASL_(PLAIN_|SCRAM_)?(USER|USERNAME|PASSWORD)`, `SASL_MECHANISMS`, `SSL_(CA|CERTIFICATE|KEY)_LOCATION`, `SSL_(CA|CERT|KEY)_?FILE`,
	)

	// brokerOnly matches variables that show that the environment was written for a broker.
	brokerOnly = anyOf(kafkaPrefix, `CFG_.*`, `(ADVERTISED_)?LISTENERS`, `PROCESS_ROLES`, `NODE_ID`, `AUTHORIZER_CLASS_NAME`,
		`CONTROLLER_QUORUM_(VOTERS|BOOTSTRAP_SERVERS)`)

	// serviceVariable matches what Kubernetes sets for each service of the namespace, apart from NAME_PORT.
	serviceVariable = regexp.MustCompile(`_SERVICE_(HOST|PORT(_.*)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?$`)

	// continuation matches the end of a line that a properties file continues.
	continuation = regexp.MustCompile(`\\[ \t]*\r?\n[ \t]*`)
)

// olderNames maps the variables that Bitnami's image accepts under an older name to their configs.
var olderNames = map[string]string{
	"KAFKA_LOGS_DIRS":         "log.dirs",
	"KAFKA_SEGMENT_BYTES":     "log.segment.bytes",
	"KAFKA_MAX_MESSAGE_BYTES": "message.max.bytes",
}

// unsetIfEmpty lists the configs for which the images take an empty variable as none.
var unsetIfEmpty = []string{"listeners", "advertised.listeners", "log.dirs", "node.id", "broker.id", "process.roles", "listener.security.protocol.map"}

// clusterIDVariables lists the variables with the cluster ID. The first that is set counts.
var clusterIDVariables = []string{"CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"}

// commandVariables lists the variables whose value Bitnami's image runs in a shell, with those that they set.
var commandVariables = [][2]string{
	{"KAFKA_NODE_ID_COMMAND", "KAFKA_CFG_NODE_ID"},
	{"KAFKA_BROKER_ID_COMMAND", "KAFKA_CFG_NODE_ID"},
	{"BROKER_ID_COMMAND", "KAFKA_CFG_NODE_ID"},
	{"KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND", "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS"},
}

func anyOf(prefix string, patterns ...string) *regexp.Regexp {
	return regexp.MustCompile("^" + prefix + "(" + strings.Join(patterns, "|") + ")$")
}

// setting is the value of a config with the variable that has set it.
type setting struct{ variable, value string }

func valuesOf(settings map[string]setting) map[string]string {
	values := map[string]string{}
	for key, s := range settings {
		values[key] = s.value
	}
	return values
}

// describesService reports whether Kubernetes has set a variable, as it sets KAFKA_PORT for a service named kafka.
func describesService(name, value string) bool {
	scheme, _, _ := strings.Cut(value, "://")
	return serviceVariable.MatchString(name) || strings.HasSuffix(name, "_PORT") && slices.Contains([]string{"tcp", "udp", "sctp"}, scheme)
}

func (r *resolver) hasBrokerVariable() bool {
	return slices.ContainsFunc(r.names(), func(name string) bool { return brokerOnly.MatchString(name) && r.vars[name] != "" })
}

// kafkaKey returns the config that a KAFKA_* variable names, which need not exist, or "".
func kafkaKey(name string) string {
	if !strings.HasPrefix(name, kafkaPrefix) || notConfig.MatchString(name) {
		return ""
	}
	if rest, ok := strings.CutPrefix(name, bitnamiPrefix); ok {
		return config.KeyOfVariable(rest)
	}
	return cmp.Or(olderNames[name], config.KeyOfVariable(strings.TrimPrefix(name, kafkaPrefix)))
}

func namesConfig(name string) bool { return broker.Configs().BrokerOption(kafkaKey(name)) != nil }

func (r *resolver) ownVariables() map[string]setting {
	settings := map[string]setting{}
	for _, name := range r.names() {
		if rest, ok := strings.CutPrefix(name, config.EnvironmentPrefix); ok && rest != "" && name != ImageVariable {
			settings[config.KeyOfVariable(rest)] = setting{name, r.vars[name]}
		}
	}
	return settings
}

// kafkaVariables returns the configs that KAFKA_* variables set, if they count.
func (r *resolver) kafkaVariables() (map[string]setting, error) {
	settings := map[string]setting{}
	if !r.readsKafka {
		return settings, nil
	}
	for _, name := range r.names() {
		key := kafkaKey(name)
		if key == "" || name == "KAFKA_LOG_DIR" && r.isBitnami() { // there, it is the directory of Kafka's messages
			continue
		}
		value, err := asProperty(r.vars[name])
		if err != nil {
			return nil, fmt.Errorf("%s has an invalid escape; write a backslash twice", name)
		}
		other, twice := settings[key]
		switch {
		case value == "" && slices.Contains(unsetIfEmpty, key):
		case twice && other.value != value && config.AffectsSecurity(key):
			return nil, fmt.Errorf("%s and %s give %s different values; remove one of them", other.variable, name, key)
		case twice && strings.HasPrefix(name, bitnamiPrefix): // in Bitnami's image too, the shorter name wins
		default:
			settings[key] = setting{name, value}
		}
	}
	if i := slices.IndexFunc(clusterIDVariables, func(name string) bool { return r.vars[name] != "" }); i >= 0 {
		settings[config.ClusterIDKey] = setting{clusterIDVariables[i], strings.TrimSpace(r.vars[clusterIDVariables[i]])}
	}
	return settings, nil
}

// asProperty returns a variable's value as Kafka reads it after an image has copied it into a properties file: with
// its escapes replaced and its continued lines joined.
func asProperty(value string) (string, error) {
	value = continuation.ReplaceAllString(strings.TrimRight(value, "\r\n"), "")
	props, err := config.ParseProperties(strings.NewReader("key=" + strings.NewReplacer("\n", `\n`, "\r", `\r`).Replace(value)))
	return props["key"], err
}

// refuseCommands stops a node whose identity would come from a shell command. It would otherwise run as node 1, alone.
func (r *resolver) refuseCommands() error {
	for _, v := range commandVariables {
		if r.vars[v[0]] != "" {
			return fmt.Errorf("%s needs a shell, which Millrace's image lacks; set %s instead", v[0], v[1])
		}
	}
	return nil
}
