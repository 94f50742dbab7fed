// Package conform validates a batch against the config of its topic, and turns it into the batch that the log stores: it
// sets the timestamp type, converts the codec and marks delayed records. Package data calls it before each append.
//
// A Checker is safe for concurrent use. It blocks only to wait for a decompression slot or to load a time zone, and only
// if its caller passes a slot.
package conform
