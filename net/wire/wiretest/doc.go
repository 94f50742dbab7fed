// Package wiretest lets tests pin the messages that nodes send to each other. Only tests import it.
//
// A package keeps its golden messages in testdata/wire.txt. Each has a name, followed by its bytes on indented lines:
//
//	catch up
//		hex  00 00 00 00 12
//		text {"HighestLevel":1}
//
// The flag -update rewrites the file. Nodes of two versions talk to each other during a rolling upgrade, so review the
// difference: a message may be added, and a JSON message may gain a field. Any other change needs a new feature level.
package wiretest
