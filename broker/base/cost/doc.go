// Package cost bounds the memory and the time that one request can take, and that all requests of one user take together.
//
// Each row of the broker's API table declares a Bound. The dispatcher applies it to every request that kmsg decodes:
//
//  1. Measure counts the items and names of the encoded request, without allocating. It precedes decoding, because an
//     array element of one byte can become a struct of hundreds.
//  2. Bound.Check compares the result with the limits. Refusal builds the response to a request that exceeds one.
//  3. Budget.Admit waits until the user's share of the node's memory has room for the request, and returns a Ticket.
//     Small requests, such as heartbeats, never wait.
//  4. A handler whose response can be much larger than its request gets the Ticket with TicketOf. It reserves memory
//     before it builds the response, and stops when the response is too large.
//  5. Ticket.Check has the last word on the response before it is encoded. The user is charged for a large response
//     until it has been sent.
//
// A Budget has three fair.Semaphores: for requests whose handlers wait, for other requests, and for responses. A
// request takes one of the first two and then possibly the third, so waits cannot form a cycle.
//
// Produce and Fetch are decoded by package wire, which applies their limits.
package cost
