package cli

import (
	"errors"

	"github.com/spf13/cobra"

	"millrace/tools/client/queues"
)

// settingFlag is the flag of one setting of a queue.
type settingFlag struct {
	field    queues.Field
	settings *queues.Settings
}

func (f settingFlag) Set(text string) error {
	if text == "" {
		return errors.New("it is empty; give a value, or none")
	}
	return f.field.Set(f.settings, text)
}

func (f settingFlag) String() string { return f.field.Text(*f.settings) }

func (f settingFlag) Type() string {
	return [...]string{queues.UnitCount: "int", queues.UnitDuration: "duration", queues.UnitSize: "size", queues.UnitSwitch: "bool", queues.UnitText: "selector"}[f.field.Unit]
}

// addSettingFlags adds a flag for each setting. The help shows those of settings that are on as the defaults.
func addSettingFlags(cmd *cobra.Command, settings *queues.Settings) {
	for _, field := range queues.Fields {
		flag := cmd.Flags().VarPF(settingFlag{field, settings}, field.Name, map[string]string{"partitions": "p", "replicas": "r"}[field.Name], field.Help)
		if flag.DefValue == field.Text(queues.Settings{}) {
			flag.DefValue = ""
		}
		if field.Unit == queues.UnitSwitch {
			flag.NoOptDefVal = "true"
		}
	}
}

type createdQueue struct {
	Queue   string          `json:"queue"`
	Result  queues.Creation `json:"result"`
	Applied bool            `json:"applied"`
}

func queueCreateCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "create QUEUE",
		Short: "Create a work queue",
		Long: "Create the topic QUEUE, the share group QUEUE and the dead-letter topic dlq.QUEUE. One worker gets each job, which is\n" +
			"deleted when the worker accepts it. A job that fails is retried ever more slowly, and then kept as a dead letter.\n" +
			"Each job may have a delay or a time to live of its own.\n\n" +
			"The command may be repeated. It completes a queue whose creation was interrupted, and never changes the settings of one\n" +
			"that exists. With --adopt, an ordinary topic loses its retention limits, and its other readers miss finished jobs.",
		Example: "  millrace queue create jobs\n  millrace queue create mail --attempts 10 --backoff 30s --ttl 1d --max-bytes 1GiB\n" +
			"  millrace queue create payments --ordered",
	}
	settings := queues.DefaultSettings()
	addSettingFlags(cmd, &settings)
	adopt := cmd.Flags().Bool("adopt", false, "turn an existing topic into the queue, with its records as the first jobs")
	addFilterFlags(cmd)
	return onlineFor(operands{count: 1, topics: queueAndDeadLetters}, cmd, func(s *session, args []string) error {
		o := queues.CreateOptions{Adopt: *adopt, DryRun: s.dryRun, Approve: s.approveFilter}
		name := args[0]
		result, err := queues.Create(s.ctx, s.client, name, settings, o)
		if err != nil {
			return err
		}
		if settings.Ordered && result != queues.Created {
			t, _ := s.topic(name) // an existing topic keeps its partitions
			settings.Partitions = int64(len(t.Partitions))
		}
		defer s.noteCautions(settings)
		return s.show(createdQueue{name, result, !o.DryRun}, func() {
			switch result {
			case queues.Created:
				s.printf("%s queue %s.", s.tense("Created", "create"), name)
			case queues.Adopted:
				s.printf("%s topic %s into a queue.", s.tense("Turned", "turn"), name)
			case queues.Completed:
				s.printf("%s queue %s.", s.tense("Completed", "complete"), name)
			default:
				s.printf("Queue %s already exists with these settings.", name)
			}
		})
	})
}

func (s *session) noteCautions(settings queues.Settings) {
	s.noteEach("Warning: %s", settings.Cautions())
}
