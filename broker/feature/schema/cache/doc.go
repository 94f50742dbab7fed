// Package cache finds schemas by their IDs with the REST API of a registry, for brokers and for clients.
//
// # Invariants
//
//   - The memory of the entries and the number of look-ups in progress are bounded. Callers that need one schema share a look-up.
//     Schemas that are slow to parse delay only the others of their owner, and the owner who has the most loses entries first.
//   - A schema that was found is served also while the registry is unavailable. It is looked up again in the background when it is
//     used after maxAge, and is dropped if it has been deleted.
//   - That a schema is missing, or is not one of a subject, is concluded only from a look-up that began after the caller's time.
//
// Any goroutine may call a Cache. Its lock is a leaf.
package cache
