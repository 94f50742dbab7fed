package environment

import (
	"io/fs"
	"maps"
	"slices"
	"strings"

	"millrace/broker"
	"millrace/broker/base/config"
)

// ImageVariable is "true" in Millrace's container image.
const ImageVariable = "MILLRACE_IMAGE"

// Sources is everything that configures a node.
type Sources struct {
	Dev     map[string]string // the configs of --dev, or nil
	File    map[string]string // the configs of --config, or nil
	Environ []string          // NAME=value
	Flags   map[string]string // the configs of the other flags
	Root    fs.FS             // the root of the file system
	WorkDir string            // where relative paths begin
}

// Result is what Resolve has made of the Sources.
type Result struct {
	Properties map[string]string
	Warnings   []config.Warning
	InImage    bool
	// KerberosConfig is the krb5.conf that a JVM option names, or "".
	KerberosConfig string
}

// resolver holds the state of one call of Resolve.
type resolver struct {
	Result
	sources Sources
	vars    map[string]string
	// used has the variables that have had an effect, and those that Kubernetes has set.
	used map[string]bool
	// readsKafka is set if the KAFKA_* variables count.
	readsKafka bool
	// mountedFile is the server.properties that was found, or "".
	mountedFile string
	// hasJAASFile is set if a JAAS file has configured a listener.
	hasJAASFile bool
}

// Resolve merges the sources. From lowest to highest, their precedence is: Dev, File or a mounted server.properties,
// KAFKA_* variables, MILLRACE_* variables, and Flags.
func Resolve(s Sources) (Result, error) {
	r := &resolver{sources: s, vars: map[string]string{}, used: map[string]bool{ImageVariable: true}}
	for _, entry := range s.Environ {
		name, value, err := splitVariable(entry)
		if err != nil {
			return Result{}, err
		}
		if !describesService(name, value) {
			r.vars[name] = value
		}
	}
	r.InImage = r.vars[ImageVariable] == "true"
	r.readsKafka = s.Dev == nil && (r.InImage || r.hasBrokerVariable())

	steps := []func() error{r.merge, r.readJAASFile}
	if r.readsKafka {
		steps = []func() error{
			r.refuseCommands, r.readFileVariables, r.merge, r.readSecrets, r.setInitialControllers, r.setDefaultListeners,
			r.checkZooKeeper, r.setBitnamiMechanisms, r.readJAASFile, r.setBitnamiUsers, r.setBitnamiTLS,
		}
	}
	if r.InImage && s.Dev == nil {
		steps = append(steps, r.locateStores, r.openConsole, r.placeLogDirs, r.warnOfInitScripts)
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return Result{}, err
		}
	}
	r.warnOfUnusedVariables()
	return r.Result, nil
}

// merge sets Properties from the sources that name configs directly.
func (r *resolver) merge() error {
	file, err := r.propertiesFile()
	if err != nil {
		return err
	}
	own := r.ownVariables()
	kafka, err := r.kafkaVariables()
	if err != nil {
		return err
	}
	// The names of the listeners decide how a variable's name is read, and any source may give them.
	r.Properties = broker.Configs().Merge(r.sources.Dev, file, valuesOf(kafka), valuesOf(own), r.sources.Flags)
	if kafka, err = r.respell(kafka); err != nil {
		return err
	}
	if own, err = r.respell(own); err != nil {
		return err
	}
	r.Properties = broker.Configs().Merge(r.sources.Dev, file, valuesOf(kafka), valuesOf(own), r.sources.Flags)
	for key, s := range kafka {
		if value, kept := r.Properties[key]; kept && value == s.value {
			r.used[s.variable] = true // config.Load reports the key if it is unknown or has no effect
		}
		if s.value == "" && file[key] != "" && config.AffectsSecurity(key) {
			r.warn("an EMPTY VARIABLE overrides a security config of the file", "variable", s.variable, "key", key)
		}
		if err := broker.Configs().CheckSecurityName(key); err != nil {
			return config.Refusal(s.variable + ": " + err.Error())
		}
	}
	return nil
}

// take returns the value of a variable, and records that it has had an effect.
func (r *resolver) take(name string) string {
	r.used[name] = true
	return r.vars[name]
}

func (r *resolver) get(key string) string { return strings.TrimSpace(r.Properties[key]) }

// setDefault sets a config unless a source has set it or value is empty.
func (r *resolver) setDefault(key, value string) {
	if _, set := r.Properties[key]; !set && value != "" {
		r.Properties[key] = value
	}
}

func (r *resolver) warn(message string, attrs ...any) {
	r.Warnings = append(r.Warnings, config.Warning{Message: message, Attrs: attrs})
}

func (r *resolver) names() []string { return slices.Sorted(maps.Keys(r.vars)) }

func (r *resolver) warnOfUnusedVariables() {
	var unused []string
	for _, name := range r.names() {
		switch {
		case r.used[name]:
		case r.readsKafka && imageVariable.MatchString(name), !r.readsKafka && namesConfig(name):
			unused = append(unused, name)
		}
	}
	switch {
	case len(unused) == 0:
	case r.readsKafka:
		r.warn("these environment variables have no effect", "variables", strings.Join(unused, ","))
	default:
		r.warn("ignoring KAFKA_* variables, which may be meant for another program; to set a config, use the prefix "+config.EnvironmentPrefix,
			"variables", strings.Join(unused, ","))
	}
}
