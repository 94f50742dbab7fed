// Package format defines the names and the content of what a cluster keeps in its store. It has no I/O, except that it reads the
// key file. Any goroutine may call it.
//
// # Names
//
//	CLUSTER/topics/TOPIC-ID/PARTITION/SEQUENCE-EPOCH-RANDOM.KIND.KEY    KIND is log, page or manifest
//	CLUSTER/backups/NUMBER-CREATED-RECOVERY-RANDOM.backup.KEY           see package backup
//	CLUSTER/pins/, CLUSTER/owner/                                       see packages backup and tier
//
// A name is never used twice. SEQUENCE is that of the first pointer that may refer to the object, and EPOCH the leader epoch of
// its writer. KEY is the ID of the encryption key, or plain. Since the name states the key, and the metadata log states the name,
// whoever controls the bucket can neither exchange objects nor replace an encrypted one. [Trusts] decides about all other names.
// Pins and owner objects are never read. A forged one can only keep a backup, refuse a restore or stop uploads.
//
// # Units
//
// An object is a series of units, each of which can be read and checked alone. A unit is its content and 16 bytes. With a key
// those are the tag of AES-256-GCM, whose key is derived from the object's name (HKDF, RFC 5869) and whose nonce is the unit's
// position. Without one they are the CRC-32C of the content, that of the name, and the position.
//
// A log object holds a range of offsets. Its units are chunks, and a footer if there are several chunks. Numbers are big-endian.
//
//	chunk     whole batches | n x (producerID int64 | firstOffset int64 | markerOffset int64) | n uint32
//	footer    for each chunk: size uint32 | nextOffset int64 | maxTimestamp int64
//
// A chunk lists every aborted transaction that overlaps it, so a read_committed fetch needs nothing else.
//
// A manifest and its pages are one unit of JSON each. The manifest lists the pages, and the newest objects.
package format
