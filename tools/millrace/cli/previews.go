package cli

import (
	"github.com/spf13/cobra"

	"millrace/broker/feature/schema"
	"millrace/tools/client/content"
	"millrace/tools/client/records"
)

// decodingFlags has the flags of the verbs that list the beginnings of records.
type decodingFlags struct {
	raw      bool
	registry string
}

func (f *decodingFlags) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.raw, "raw", false, "print the bytes of keys and values without decoding them")
	addRegistryFlag(cmd, &f.registry)
}

// previews decodes the records of a listing, for a table or for JSON.
type previews struct {
	readable
	listing *content.Listing
}

// previews must be called after the records have been fetched. Outside a node, its decoder holds nothing to release.
func (f *decodingFlags) previews(s *session) (*previews, error) {
	registry, err := s.registry(f.registry)
	if err != nil {
		return nil, err
	}
	p := &previews{readable{s: s, guesses: isTerminal(s.out), noted: map[schema.ID]bool{}}, &content.Listing{Encoding: records.AsText}}
	if !f.raw {
		p.decoder = content.NewDecoder(s.ctx, registry)
	}
	if s.json {
		p.listing.Decoder = p.decoder
	}
	return p, nil
}

func (p *previews) excerpt(v content.Preview, part content.Part) string {
	if !v.IsWhole(part) {
		return excerpt(part.Of(v.Record))
	}
	return excerpt(p.text(v.Record, part))
}
