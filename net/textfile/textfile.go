// Package textfile reads the text files that users write. Editors and shells add characters that nobody sees, and a parser that
// takes them for a part of a name ignores that setting. So what is harmless is removed, and the rest is an error with its line.
//
// The files hold secrets, so an error quotes at most the code of one character. The package has no state.
package textfile

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"unicode"
)

// ByteOrderMark is what some editors put before a text in UTF-8.
const ByteOrderMark = "\ufeff"

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Read returns the decoded content of a file.
func Read(path string) (string, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	text, err := Decode(string(content))
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// Decode returns content with \n as its only line end, and without byte order marks. Any line may begin with one, because files get
// joined. Decode leaves invalid UTF-8 alone, since comments are often in ISO 8859-1.
func Decode(content string) (string, error) {
	lines := strings.Split(lineEnds.Replace(content), "\n")
	for i, line := range lines {
		line = strings.TrimLeft(line, ByteOrderMark)
		if strings.Contains(line, "\x00") || strings.HasPrefix(line, "\xff\xfe") || strings.HasPrefix(line, "\xfe\xff") {
			return "", fmt.Errorf("line %d is in UTF-16 or is not text; save the file as UTF-8", i+1)
		}
		// What follows one of these was meant as a line of its own, and would become a part of a value or a comment.
		for _, r := range line {
			if r == '\ufeff' || r == '\u0085' || r == '\u2028' || r == '\u2029' {
				return "", fmt.Errorf("line %d has the invisible character %U; remove it, or replace it with a line break", i+1, r)
			}
		}
		lines[i] = line
	}
	return strings.Join(lines, "\n"), nil
}

// CheckVisible returns an error, which continues a sentence about text, if text is not UTF-8 or has a character that is invisible or
// only looks like a space.
func CheckVisible(text string) error {
	for _, r := range text {
		if r == unicode.ReplacementChar {
			return errors.New("is not in UTF-8; save the file in that encoding")
		}
		if isInvisible(r) {
			return fmt.Errorf("has the invisible character %U; remove it", r)
		}
	}
	return nil
}

func isInvisible(r rune) bool {
	return !unicode.IsPrint(r) && !strings.ContainsRune("\t\n\f\r", r) ||
		unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}

// CheckASCII is CheckVisible for a name, in which a foreign letter, dash or quote may look like the right one.
func CheckASCII(name string) error {
	if err := CheckVisible(name); err != nil {
		return err
	}
	for _, r := range name {
		if r > unicode.MaxASCII {
			return fmt.Errorf("has the character %U, which is not ASCII; type it again", r)
		}
	}
	return nil
}
