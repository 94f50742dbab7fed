package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/schema"
	"millrace/tools/client/content"
)

// encoding encodes the keys and values of produce from JSON.
type encoding struct {
	schemas, messages [2]string // by content.Part

	encoders []*content.Encoder
	buf      []byte
}

func (e *encoding) addFlags(cmd *cobra.Command) {
	for _, p := range content.Parts {
		cmd.Flags().StringVar(&e.schemas[p], p.String()+"-schema", "", fmt.Sprintf("encode each %s from JSON with this `SCHEMA`: %s", p, content.ChoiceHelp))
		cmd.Flags().StringVar(&e.messages[p], p.String()+"-message", "", fmt.Sprintf("the `NAME` of the %s's Protobuf message (default the first)", p))
		offerValues(cmd, p.String()+"-schema", "latest")
	}
	addRegistryFlag(cmd)
}

// start finds the schemas that the flags name.
func (e *encoding) start(s *session, topic string) error {
	registry, err := s.registry()
	if err != nil {
		return err
	}
	decoder := content.NewDecoder(s.ctx, registry) // outside a node it holds nothing to release
	for _, p := range content.Parts {
		if e.schemas[p] == "" && e.messages[p] != "" {
			return fmt.Errorf("--%s-message needs --%[1]s-schema", p)
		}
		if e.schemas[p] == "" {
			continue
		}
		choice, err := content.ParseChoice(e.schemas[p], topic, p)
		if err != nil {
			return fmt.Errorf("invalid --%s-schema: %w", p, err)
		}
		choice.Message = e.messages[p]
		encoder, err := decoder.NewEncoder(p, choice)
		if errors.Is(err, schema.ErrNotFound) {
			return fmt.Errorf("%w; see `millrace schema list`", err)
		}
		if err != nil {
			return err
		}
		e.encoders = append(e.encoders, encoder)
	}
	return nil
}

// apply encodes a record, which is then valid until the next call.
func (e *encoding) apply(r *kgo.Record) (err error) {
	e.buf = e.buf[:0]
	for _, encoder := range e.encoders {
		if e.buf, err = encoder.Replace(e.buf, r); err != nil {
			return err
		}
	}
	return nil
}
