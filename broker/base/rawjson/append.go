package rawjson

import (
	"math"
	"strconv"
)

// spelling is a choice among the escapes that mean the same.
type spelling struct {
	hex     string
	letters [256]byte // of the escapes of two bytes
}

var (
	usual = spelling{"0123456789abcdef", [256]byte{'"': '"', '\\': '\\', '\n': 'n', '\r': 'r', '\t': 't'}}
	java  = spelling{"0123456789ABCDEF", [256]byte{'"': '"', '\\': '\\', '\n': 'n', '\r': 'r', '\t': 't', '\b': 'b', '\f': 'f'}}
)

// AppendString appends valid UTF-8 as a string.
func AppendString[T string | []byte](dst []byte, text T) []byte {
	return quote(dst, text, &usual, math.MaxUint8)
}

// AppendJavaString is AppendString with the escapes that Java's libraries write.
func AppendJavaString[T string | []byte](dst []byte, text T) []byte {
	return quote(dst, text, &java, math.MaxUint8)
}

// AppendLatin1 is AppendJavaString with one character for each byte.
func AppendLatin1(dst, data []byte) []byte { return quote(dst, data, &java, '~') }

func quote[T string | []byte](dst []byte, text T, s *spelling, lastPlain byte) []byte {
	dst = append(dst, '"')
	start := 0
	for i := range len(text) {
		c := text[i]
		if !isSpecial(c) && c <= lastPlain {
			continue
		}
		dst, start = append(dst, text[start:i]...), i+1
		if letter := s.letters[c]; letter != 0 {
			dst = append(dst, '\\', letter)
		} else {
			dst = append(dst, '\\', 'u', '0', '0', s.hex[c>>4], s.hex[c&15])
		}
	}
	return append(append(dst, text[start:]...), '"')
}

// AppendFloat appends a number of 32 or 64 bits. One that is not finite becomes a string.
func AppendFloat(dst []byte, f float64, bits int) []byte {
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	case size != 0 && (size < 1e-6 || size >= 1e21):
		return strconv.AppendFloat(dst, f, 'e', -1, bits)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, bits)
}
