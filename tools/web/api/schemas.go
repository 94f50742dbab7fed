package api

import (
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/http/limits"
	"millrace/tools/client/content"
	"millrace/tools/client/registry"
)

// schemaChoices has the schemas with which to encode, by content.Part. Each may be nil.
type schemaChoices [2]*content.Choice

func (r *request) schemaChoices(topic string) (choices schemaChoices) {
	for _, p := range content.Parts {
		name, message := p.String()+"_schema", r.text(p.String()+"_message")
		if !r.values.Has(name) {
			if message != "" {
				r.refuse("%s_message needs %s", p, name)
			}
			continue
		}
		choice, err := content.ParseChoice(r.text(name), topic, p)
		if err != nil {
			r.refuse("invalid %s: %v", name, err)
		}
		choice.Message, choices[p] = message, &choice
	}
	return choices
}

// encode replaces the JSON in the records with its encoding. Defaults can make that larger, so it counts as more of the body.
func (a *api) encode(r *request, b *body, choices schemaChoices, batch []kgo.Record) error {
	if choices == (schemaChoices{}) {
		return nil
	}
	client, err := r.sharedClient()
	if err != nil {
		return err
	}
	decoder := content.NewDecoder(r.ctx, registry.OverKafka(client))
	defer decoder.Close()
	total := 0
	for p, choice := range choices {
		if choice == nil {
			continue
		}
		encoder, err := decoder.NewEncoder(content.Part(p), *choice)
		if err != nil {
			return err
		}
		for i := range batch {
			encoded, err := encoder.Replace(nil, &batch[i])
			total += len(encoded)
			switch {
			case content.IsUndecided(err):
				return err
			case err != nil:
				return &problem{http.StatusBadRequest, kerr.InvalidRecord.Message, fmt.Sprintf("record %d: %v", i+1, err)}
			case total > maxBodyBytes:
				return tooLarge("the encoded records exceed %d bytes", maxBodyBytes)
			case r.ctx.Err() != nil:
				return tooLarge("encoding the records takes too long; send fewer")
			case !a.bodyBytes.TryAcquire(b.user, int64(len(encoded))):
				return limits.ErrBusy
			}
			b.reserved += len(encoded)
		}
	}
	return nil
}
