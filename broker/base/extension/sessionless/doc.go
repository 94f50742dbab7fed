// Package sessionless defines the forms of ShareFetch and ShareAcknowledge that need neither a share session nor a
// member of the group. The HTTP API and `millrace queue work` use them.
//
// Such a request has the session epoch [Epoch], for which Kafka finds no session and does nothing. Its
// member ID is a random token, which is new for each fetch. The locks belong to the token together with the principal.
// They end with an acknowledgement or when their time is up, but not with a connection.
//
// A ShareFetch names all its partitions, and has no acknowledgements. It has one of two forms:
//
//   - With MaxRecords above 0 it acquires at most that many records, and does not wait for new ones. The response has
//     only those records, uncompressed, and exceeds MaxBytes only for a single one. A record above [MaxRecordBytes]
//     comes in its stored batch instead.
//   - With MaxRecords 0 it acquires nothing, and waits until a partition may have records. The response lists such
//     partitions. A client can therefore wait on several leaders, and abandon the wait, without using up a delivery.
//     A connection may have one such request at a time.
//
// While it runs, a ShareFetch counts towards group.share.max.share.sessions.
//
// Each batch of a ShareAcknowledge has one offset. The broker applies those whose lock the token holds, and lists the
// others in the response ([NotHeld]). That includes offsets below the start offset, which Kafka would confirm.
// The request can give one reason for its releases and rejections ([SetReason]).
//
// The package has no state, so any goroutine may call it.
package sessionless
