package ecosystem

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// countedWords is the number of distinct keys in the input of a running count.
const countedWords = 12

// testRunningCount tests an exactly-once application that appends to each value the number of records so far with the
// same key. The count shows whether the application's state agrees with its output after each kill. The application's
// arguments follow command: the brokers, the input topic, the output topic and a directory.
func (e *environment) testRunningCount(ctx context.Context, name string, command []string) error {
	if err := e.cluster.createTopics(ctx, "lines", "counts"); err != nil {
		return err
	}
	out, err := e.cluster.readOutput("counts")
	if err != nil {
		return err
	}
	app, err := e.start(name, append(command, e.cluster.Bootstrap(), "lines", "counts", e.dir)...)
	if err != nil {
		return err
	}
	var want []string
	_, err = e.runWithKills(ctx, app, out, func(step int) error {
		var records []*kgo.Record
		for i := range countedWords {
			word := fmt.Sprint("word", i)
			line := fmt.Sprintf("%s line%d", word, step+1)
			records = append(records, record("lines", word, line))
			want = append(want, fmt.Sprintf("%s=%s %d", word, line, step+1))
		}
		return e.cluster.produce(ctx, records...)
	})
	if err != nil {
		return err
	}
	return out.expect(ctx, want)
}
