package inspect

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"

	"millrace/segment"
	"millrace/segment/journal"
)

// This file handles the files that Kafka does not have: the journal and the clean-shutdown manifest.

func dumpJournal(w io.Writer, path string) error {
	s, err := journal.Read(path)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	defer s.Close()
	fmt.Fprintf(w, "commitGroups: %d entries: %d bytes: %d missingCommitGroups: %d\n", s.Groups, len(s.Entries), s.Bytes, s.Missing)
	for _, e := range s.Entries {
		fmt.Fprintf(w, "partition: %s topicId: %s segment: %d position: %d size: %d endOffset: %d\n",
			e.Name, base64.RawURLEncoding.EncodeToString(e.TopicID[:]), e.Segment, e.Position, len(e.Data), e.End)
	}
	return nil
}

func verifyJournal(path string, r *Report) error {
	s, err := journal.Read(path)
	if err != nil {
		r.problem(path, -1, "%v", err)
		return nil
	}
	defer s.Close()
	if s.Missing > 0 {
		r.problem(path, -1, "%d commit groups are corrupt or missing", s.Missing)
	}
	return nil
}

func dumpManifest(w io.Writer, path string) error {
	logs, err := segment.ReadManifest(path)
	if err != nil {
		return err
	}
	for _, l := range logs {
		fmt.Fprintf(w, "topic: %s partition: %d topicId: %s segments: %d baseOffset: %d nextOffset: %d bytes: %d\n",
			l.Topic, l.Partition, base64.RawURLEncoding.EncodeToString(l.TopicID[:]), len(l.Bases), l.Bases[0], l.NextOffset, l.Bytes)
	}
	return nil
}

func verifyManifest(path string, r *Report) error {
	_, err := segment.ReadManifest(path)
	if errors.Is(err, segment.ErrCorrupt) {
		r.problem(path, -1, "%v", err)
		return nil
	}
	return err
}

// verifyJournalDir reads all journal files together, as startup does. A missing commit group may be detectable only
// across files.
func verifyJournalDir(path string, r *Report) {
	s, err := journal.Scan(path)
	if err != nil {
		r.problem(path, -1, "%v", err)
		return
	}
	defer s.Close()
	if s.Missing > 0 {
		r.problem(path, -1, "%d commit groups are corrupt or missing", s.Missing)
	}
}
