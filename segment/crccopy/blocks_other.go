//go:build !amd64

package crccopy

func (s *Sums) copyBlocks(dst, src []byte) int { return 0 }
