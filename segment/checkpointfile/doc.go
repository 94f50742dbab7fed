// Package checkpointfile reads and writes Kafka's offset checkpoint files, which hold one offset for each partition of
// a log dir, such as its recovery point or log start offset:
//
//	0                       version
//	3                       number of lines that follow
//	topic-a 0 4711
//	topic-b 3 0
//	#crc32c 0 2774123456    CRC-32C of everything before this line
//
// The checksum is Millrace's addition, because one wrong digit could cost records. Kafka reads that line as a
// partition that it does not have, and omits it when it rewrites the file. A file without the line is accepted.
//
// A File keeps its entries in memory. Any goroutine may call it. Write, Forget and Delete wait for the disk. The other
// methods never do, not even during a Write, so they may be called on an event loop and under any lock.
package checkpointfile
