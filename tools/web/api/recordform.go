package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/content"
	"millrace/tools/client/records"
	"millrace/tools/client/registry"
)

// recordForm has the parameters that say how records are written.
type recordForm struct {
	encoding records.Encoding
	decode   bool
}

func (r *request) recordForm() recordForm {
	f := recordForm{encoding: records.Encoding(r.choice("encoding", "text", "json", "base64"))}
	f.decode = f.encoding != records.AsBase64
	if r.values.Has("decode") {
		f.decode = r.choice("decode", "false", "true") == 1
	}
	return f
}

func (f recordForm) append(b []byte, d *content.Decoder, record *kgo.Record) []byte {
	if f.decode {
		return d.AppendJSON(b, f.encoding, record)
	}
	return f.encoding.Append(b, record)
}

// inForm returns the JSON of a result whose records have been fetched.
func inForm[JSON any](r *request, f recordForm, client *kgo.Client, toJSON func(*content.Listing) JSON) JSON {
	listing := &content.Listing{Encoding: f.encoding}
	if f.decode {
		ctx, cancel := context.WithTimeout(r.ctx, decodeTime)
		defer cancel()
		listing.Decoder = content.NewDecoder(ctx, registry.OverKafka(client))
		defer listing.Decoder.Close()
	}
	return toJSON(listing)
}
