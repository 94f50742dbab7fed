package schema

import (
	"math/big"
	"strconv"
)

// trimSign removes the bytes of a two's complement number that only repeat its sign.
func trimSign(b []byte) []byte {
	for len(b) > 1 && int8(b[0]) == int8(b[1])>>7 {
		b = b[1:]
	}
	return b
}

// AppendDecimal appends a big-endian two's complement number, which is not empty, with a point before its last scale digits.
// It takes quadratic time, as TwosComplement does, so the caller must limit the length.
func AppendDecimal(dst, unscaled []byte, scale int) []byte {
	unscaled = trimSign(unscaled)
	var buffer [20]byte
	var digits []byte
	if len(unscaled) <= 8 {
		n := int64(int8(unscaled[0]))
		for _, b := range unscaled[1:] {
			n = n<<8 | int64(b)
		}
		digits = strconv.AppendInt(buffer[:0], n, 10)
	} else {
		n := new(big.Int).SetBytes(unscaled)
		if int8(unscaled[0]) < 0 {
			n.Sub(n, powerOf256(len(unscaled)))
		}
		digits = n.Append(nil, 10)
	}
	if digits[0] == '-' {
		dst, digits = append(dst, '-'), digits[1:]
	}
	whole := max(len(digits)-scale, 0)
	dst = append(dst, digits[:whole]...)
	if whole == 0 {
		dst = append(dst, '0')
	}
	if scale > 0 {
		dst = append(dst, '.')
	}
	for range scale - len(digits) {
		dst = append(dst, '0')
	}
	return append(dst, digits[whole:]...)
}

func powerOf256(exponent int) *big.Int { return new(big.Int).Lsh(big.NewInt(1), uint(8*exponent)) }

// TwosComplement returns the shortest big-endian form of an integer in decimal digits.
func TwosComplement(integer string) []byte {
	n, _ := new(big.Int).SetString(integer, 10)
	size := n.BitLen()/8 + 1
	if n.Sign() < 0 {
		n.Add(n, powerOf256(size))
	}
	return trimSign(n.FillBytes(make([]byte, size)))
}
