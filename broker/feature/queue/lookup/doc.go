// Package lookup answers the two requests of package trace on a partition's leader: find records by key or header, and
// tell what has become of one record.
//
// Both are a search, which reads committed batches from the newest to the oldest. It reads the ranges that package keyindex
// names, or all if there is no index for the query. Only what the records themselves confirm is returned.
//
// # Invariants
//
//   - A search stops after searchTime and says where to continue. It always examines one batch, so paging ends.
//   - Through a view, a caller learns only of records that Fetch would return. A view is therefore searched without the
//     index: where and when an indexed search stops would tell whether a hidden record has the key.
//
// # Goroutines
//
// A request runs on its connection's goroutine. At most maxSearches read at a time, and maxUserSearches of one user.
package lookup
