package inspect

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"

	"millrace/segment/journal"
	"millrace/segment/manifest"
	"millrace/tools/client/display"
)

// This file handles the files that Kafka does not have: the journal and the clean-shutdown manifest.

func dumpJournal(w io.Writer, path string) error {
	s, err := journal.Read(path)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	defer s.Close()
	display.Fprintf(w, "commitGroups: %d entries: %d bytes: %d missingCommitGroups: %d\n", s.Groups, len(s.Entries), s.Bytes, s.Missing)
	for _, e := range s.Entries {
		display.Fprintf(w, "partition: %s topicId: %s segment: %d position: %d size: %d endOffset: %d\n",
			e.Name, base64.RawURLEncoding.EncodeToString(e.TopicID[:]), e.Segment, e.Position, len(e.Data), e.End)
	}
	return nil
}

func verifyJournal(path string, r *Report) error {
	r.Files++
	checkJournal(path, func(file string) (journal.Scanned, error) { return journal.Read(file) }, r)
	return nil
}

func dumpManifest(w io.Writer, path string) error {
	_, logs, err := manifest.ReadFile(path)
	if err != nil {
		return err
	}
	slices.SortFunc(logs, func(a, b *manifest.Entry) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, l := range logs {
		var size int64
		for _, s := range l.Segments {
			size += s.Size
		}
		display.Fprintf(w, "topic: %s partition: %d topicId: %s segments: %d baseOffset: %d nextOffset: %d bytes: %d\n",
			l.Topic, l.Partition, base64.RawURLEncoding.EncodeToString(l.TopicID[:]), len(l.Segments),
			l.Segments[0].BaseOffset, l.NextOffset, size)
	}
	return nil
}

func verifyManifest(path string, r *Report) error {
	r.Files++
	_, _, err := manifest.ReadFile(path)
	if errors.Is(err, manifest.ErrCorrupt) {
		r.problem(path, -1, "%v", err)
		return nil
	}
	return err
}

func checkJournal(path string, read func(string) (journal.Scanned, error), r *Report) {
	s, err := read(path)
	if err != nil {
		r.problem(path, -1, "%v", err)
		return
	}
	defer s.Close()
	if s.Missing > 0 {
		r.problem(path, -1, "%d commit groups are corrupt or missing", s.Missing)
	}
	if s.Repaired > 0 {
		r.problem(path, -1, "%d commit groups have a wrong byte, which the broker corrects", s.Repaired)
	}
}
