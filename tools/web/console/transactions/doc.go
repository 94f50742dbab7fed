// Package transactions has the console's pages for open and hanging transactions.
package transactions
