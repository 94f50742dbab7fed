package environment

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"millrace/broker/base/config"
)

const (
	jaasKey       = "sasl.jaas.config"
	mechanismsKey = "sasl.enabled.mechanisms"

	jaasProperty     = "java.security.auth.login.config"
	kerberosProperty = "java.security.krb5.conf"
	serverSection    = "KafkaServer"

	plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule"
	scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule"
)

// moduleOf maps each mechanism to its login module.
var moduleOf = map[string]string{
	"PLAIN":         plainModule,
	"SCRAM-SHA-256": scramModule,
	"SCRAM-SHA-512": scramModule,
	"OAUTHBEARER":   "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
	"GSSAPI":        "com.sun.security.auth.module.Krb5LoginModule",
}

// jvmVariables lists the variables with options for Kafka's JVM, in the order of its command line. The last option wins.
var jvmVariables = []string{"JAVA_TOOL_OPTIONS", "KAFKA_HEAP_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_JMX_OPTS", "KAFKA_OPTS", "EXTRA_ARGS"}

var propertyReference = regexp.MustCompile(`\$\{[^}]*\}`)

// systemProperty returns the value of the JVM option -Dname, and the variable that has it.
func (r *resolver) systemProperty(name string) (s setting) {
	for _, variable := range jvmVariables {
		for option := range strings.FieldsSeq(r.vars[variable]) {
			if value, ok := strings.CutPrefix(strings.Trim(option, `"'`), "-D"+name+"="); ok {
				s = setting{variable, strings.Trim(value, `"'`)}
			}
		}
	}
	return s
}

// jvmFile returns the file that a JVM option names, and records that its variable has had an effect.
func (r *resolver) jvmFile(property string) setting {
	s := r.systemProperty(property)
	r.used[s.variable] = true
	s.value = r.locate(strings.TrimPrefix(strings.TrimPrefix(s.value, "="), "file:"))
	return s
}

func jaasKeyOf(l listener, mechanism string) string {
	return l.prefix() + strings.ToLower(mechanism) + "." + jaasKey
}

// readJAASFile sets sasl.jaas.config for each mechanism of each SASL listener. As in Kafka, the config with both
// prefixes comes first, then the file's section LISTENER.KafkaServer, and then its section KafkaServer. The file is not
// opened if nothing is missing.
func (r *resolver) readJAASFile() error {
	var sections map[string][]config.LoginModule
	var file setting
	for _, l := range r.saslListeners() {
		for _, mechanism := range r.mechanisms(l) {
			if mechanism == "GSSAPI" {
				r.KerberosConfig = r.jvmFile(kerberosProperty).value
			}
			if r.get(jaasKeyOf(l, mechanism)) != "" {
				continue
			}
			var err error
			if sections == nil {
				file = r.jaasFile()
				if sections, err = r.parseJAASFile(file.value); err != nil {
					return fmt.Errorf("the JAAS file of %s: %w", file.variable, err)
				}
			}
			if err := r.applySections(sections, l, mechanism); err != nil {
				return fmt.Errorf("the JAAS file %s: %w", file.value, err)
			}
		}
	}
	if file.value != "" && !r.hasJAASFile {
		r.warn("ignoring the JAAS file, because it has no section "+serverSection+" with a login module for the listeners' mechanisms", "file", file.value)
	}
	return nil
}

func (r *resolver) jaasFile() setting {
	file := r.jvmFile(jaasProperty)
	switch bitnami := r.locate(bitnamiConfigDir + "/kafka_jaas.conf"); {
	case !r.InImage:
	case file.value == "" && r.exists(bitnami):
		return setting{"Bitnami's config directory", bitnami}
	case file.value == bitnami && !r.exists(bitnami): // older images generate it from their variables
		return setting{}
	}
	return file
}

func (r *resolver) parseJAASFile(file string) (map[string][]config.LoginModule, error) {
	if file == "" {
		return map[string][]config.LoginModule{}, nil
	}
	text, err := r.read(file)
	if err != nil {
		return nil, fmt.Errorf("%w; correct or remove -D%s", err, jaasProperty)
	}
	sections, err := config.ParseJAASFile(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return sections, nil
}

func (r *resolver) applySections(sections map[string][]config.LoginModule, l listener, mechanism string) error {
	name := strings.ToLower(l.name) + "." + serverSection
	if _, ok := sections[name]; !ok {
		name = serverSection
	}
	for _, m := range sections[name] {
		if !slices.Contains(slices.Collect(maps.Values(moduleOf)), m.Class) {
			return fmt.Errorf("section %s has the login module %s, but Millrace does not support Java plugins; use one of Kafka's own", name, m.Class)
		}
	}
	module, found := moduleFor(sections[name], mechanism)
	if !found {
		return nil
	}
	for option, value := range module.Options {
		var missing bool
		module.Options[option] = propertyReference.ReplaceAllStringFunc(value, func(reference string) string {
			s := r.systemProperty(reference[2 : len(reference)-1])
			missing = missing || s.variable == ""
			return s.value
		})
		if missing {
			return fmt.Errorf("option %s of section %s refers to a system property that is not set; add it to KAFKA_OPTS with -D", option, name)
		}
	}
	r.Properties[jaasKeyOf(l, mechanism)], r.hasJAASFile = module.String(), true
	return nil
}

// moduleFor combines the modules of a section that concern a mechanism; the first value of an option wins. Java takes a
// node's own name and password from either the module of PLAIN or that of SCRAM.
func moduleFor(section []config.LoginModule, mechanism string) (module config.LoginModule, found bool) {
	module = config.LoginModule{Class: moduleOf[mechanism], Options: map[string]string{}}
	for _, m := range slices.Backward(section) {
		if m.Class == module.Class {
			maps.Copy(module.Options, m.Options)
			found = true
		}
	}
	hasPassword := func(class string) bool { return class == plainModule || class == scramModule }
	for _, m := range section {
		if hasPassword(module.Class) && hasPassword(m.Class) && cmp.Or(module.Options["username"], module.Options["password"]) == "" && m.Options["username"] != "" {
			module.Options["username"], module.Options["password"] = m.Options["username"], m.Options["password"]
			found = true
		}
	}
	return module, found
}
