// Package balancetest makes up clusters, and measures plans independently of the planner. Its tests are the property
// tests of package balance and a simulation of its Executor.
package balancetest
