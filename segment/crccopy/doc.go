// Package crccopy copies memory and computes its CRC-32C and its CRC-32 (IEEE) in the same pass.
//
// A copy of data that is not in the CPU cache mostly waits for memory. On amd64 both checksums are computed during that
// wait, so the three together take about as long as the copy alone. Other processors copy first and checksum the copy.
//
// The checksums are those of package hash/crc32. A Sums belongs to one goroutine at a time.
package crccopy
