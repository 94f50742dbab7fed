package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/client/display"
	"millrace/tools/client/mirroring"
)

// A copy beyond either size is likely to slow down the source's clients.
const (
	largeCopyBytes   = 10 << 30
	largeCopyRecords = 100_000_000
)

func mirrorCreateCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "create MIRROR --source HOST:PORT",
		Short: "Begin to copy a Kafka or Millrace cluster into this one",
		Long: "Copy the topics of another cluster at the same offsets, with their configs, the offsets of groups, ACLs and quotas. The\n" +
			"brokers keep copying, including new topics, until the mirror is promoted. Until then the copies can be read, but not written.\n\n" +
			sourceConfigHelp + "\n\n" +
			"Run it with --dry-run first, to see what would be copied, which rights are missing and which configs differ.",
		Example: "  millrace mirror create move --source kafka-1:9092 --dry-run\n" +
			"  millrace mirror create move --source kafka-1:9092,kafka-2:9092 --topics 'orders*' --throttle 50MiB\n" +
			"  millrace mirror create dr --source east-1:9093 --source-config /etc/millrace/east.properties",
		Args: arguments(1, 1),
	}
	c, flags := mirrors.Command{Verb: mirrors.Create}, addMirrorFlags(cmd)
	addDryRunFlag(cmd)
	return online(cmd, func(s *session, args []string) (err error) {
		if c.Settings, err = flags.settings(); err != nil {
			return err
		}
		r, err := s.changeMirror(args[0], c)
		if err != nil {
			return err
		}
		if len(r.Obstacles) > 0 && len(r.Topics) > 0 {
			s.printCopyPlan(r, c.Settings)
			s.printf("")
		}
		return s.showMirrorResult(r, func() {
			s.printCopyPlan(r, c.Settings)
			if s.dryRun {
				s.printf("\nWould create mirror %s.", r.Mirror)
			} else {
				s.printf("\nCreated mirror %s. Follow it with `millrace mirror status %[1]s --watch`.", r.Mirror)
			}
		})
	})
}

func (s *session) printCopyPlan(r mirrorResult, settings mirrors.Settings) {
	s.printf("The source is the %s cluster %s.\n", mirroring.Product(r.SourceIsMillrace), r.SourceClusterID)
	var partitions int
	var bytes size
	var atLeast string
	t := s.table("TOPIC", "PARTITIONS", "RECORDS", "SIZE")
	for _, topic := range r.Topics {
		known := size(topic.Bytes)
		if topic.Bytes == 0 && topic.Records != 0 {
			known, atLeast = -1, "at least "
		}
		t.row(topic.Name, topic.Partitions, countText(topic.Records), known)
		partitions, bytes = partitions+topic.Partitions, bytes+size(topic.Bytes)
	}
	if len(r.Topics) > 0 {
		t.flush()
		s.printf("")
	}
	amount := recordsText(r.Topics)
	if bytes > 0 {
		amount += fmt.Sprintf(" (%s%s for each replica)", atLeast, bytes)
	}
	s.printf("To copy: %s with %s and %s; %s.", plural(len(r.Topics), "topic"), plural(partitions, "partition"), amount, mirroring.Others(r.Others))
	records, _ := plannedRecords(r.Topics)
	switch throttle := size(settings.ThrottleBytes); {
	case throttle > 0 && bytes > throttle:
		s.printf("At %s a second, that takes at least %s.", throttle, display.Duration(int64(bytes/throttle)*1000))
	case throttle > 0 || bytes < largeCopyBytes && (bytes > 0 || records < largeCopyRecords):
	case r.DryRun || len(r.Obstacles) > 0:
		s.printf("Copying this much at full speed can slow down the source's clients. Consider a limit, such as --throttle 50MiB.")
	default:
		s.printf("If the copy slows down the source's clients, limit it with `millrace mirror alter %s --throttle 50MiB`.", r.Mirror)
	}
	s.printMissingUsers(r.Others.Users)
}

func (s *session) printMissingUsers(users []string) {
	s.printList("Passwords cannot be copied. Set those of these users again, with `millrace user create USER`:", users)
}
