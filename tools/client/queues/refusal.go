package queues

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/net/wire"
	"millrace/tools/client/display"
)

// RefusalCode says why a request about a queue was refused. The HTTP API uses the values as its error codes.
type RefusalCode string

// The codes of a Refusal.
const (
	InvalidSetting RefusalCode = "INVALID_SETTING"
	QueueNotFound  RefusalCode = "QUEUE_NOT_FOUND"
	QueueDiffers   RefusalCode = "QUEUE_DIFFERS"  // it exists with other settings
	NotAdopted     RefusalCode = "NOT_ADOPTED"    // the request would succeed with CreateOptions.Adopt
	QueueConflict  RefusalCode = "QUEUE_CONFLICT" // something else in the cluster has to change first
)

// Refusal is the error of a request that has changed nothing.
type Refusal struct {
	Code    RefusalCode
	Setting string // for InvalidSetting, the name of a Field, or "name"
	Reason  string
	// Advice is the next step. It ends with the words that lead to Command, if there is one.
	Advice, Command string
}

func (r *Refusal) Error() string {
	text := r.Reason
	if r.Setting != "" {
		text = "invalid " + r.Setting + ": " + text
	}
	if r.Advice != "" {
		text += "; " + r.Advice
	}
	if r.Command != "" {
		text += " `" + r.Command + "`"
	}
	return text
}

func invalidSetting(setting, format string, args ...any) *Refusal {
	return &Refusal{Code: InvalidSetting, Setting: setting, Reason: fmt.Sprintf(format, args...)}
}

func refuse(code RefusalCode, format string, args ...any) *Refusal {
	return &Refusal{Code: code, Reason: fmt.Sprintf(format, args...)}
}

// advise adds the next step. command lacks the program's name.
func (r *Refusal) advise(advice, command string) *Refusal {
	r.Advice, r.Command = advice, "millrace "+command
	return r
}

// refuseDifferences returns the error for an existing queue that has other settings, or nil.
func refuseDifferences(name string, differences []Difference) error {
	if len(differences) == 0 {
		return nil
	}
	var texts, flags []string
	for _, d := range differences {
		texts = append(texts, fmt.Sprintf("%s is %s, not %s", d.Setting, d.Old, d.New))
		flags = append(flags, "--"+d.Setting+"="+display.ShellWord(d.New))
	}
	return refuse(QueueDiffers, "queue %s exists with other settings (%s)", name, strings.Join(texts, "; ")).
		advise("change them with", "queue alter "+name+" "+strings.Join(flags, " "))
}

// blameSetting turns a broker's refusal of a config into that of the setting which the config stores.
func blameSetting(err error) error {
	refused, ok := errors.AsType[*wire.Error](err)
	switch {
	case !ok:
		return err
	case errors.Is(err, kerr.InvalidPartitions):
		return invalidSetting("partitions", "%s", refused.Message)
	case errors.Is(err, kerr.InvalidReplicationFactor):
		return invalidSetting("replicas", "%s", refused.Message)
	case errors.Is(err, kerr.InvalidTopicException):
		return invalidSetting("name", "%s", refused.Message)
	}
	for _, f := range Fields {
		if f.config == "" || !errors.Is(err, kerr.InvalidConfig) || !strings.Contains(refused.Message, f.config) {
			continue
		}
		return f.refusal(refused.Message)
	}
	return err
}

// refusal restates a broker's refusal of the field's config, with a range in the field's own unit.
func (f Field) refusal(message string) *Refusal {
	_, bounds, _ := strings.Cut(message, f.config+" must be in the range ")
	var low, high int64
	if _, err := fmt.Sscanf(bounds, "%d to %d", &low, &high); err != nil {
		return invalidSetting(f.Name, "%s", message)
	}
	text := func(n int64) string {
		var s Settings
		*f.pointer(&s).(*int64) = n
		return f.Text(s)
	}
	r := invalidSetting(f.Name, "this cluster allows %s to %s", text(low), text(high))
	r.Advice = "to allow more, raise group.share.max." + strings.TrimPrefix(f.config, "share.") + " in the properties of every node and restart them"
	if f.config == lockConfig { // the default of the limit is also its highest value
		r.Advice = "a worker can extend its lock for a longer job"
	}
	return r
}
