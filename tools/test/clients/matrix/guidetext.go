package matrix

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// guideExample is a section of docs/queues.md, without its subsections.
type guideExample struct {
	// name is the argument of the example programs, and output is what each must print.
	name, output string
	// setUp has the shell commands that precede the program, and followUp those after it.
	setUp, followUp string
}

var (
	guideOutput = regexp.MustCompile("(?s)The example `(\\w+)` prints:\n\n```text\n(.*?)```")
	codeBlock   = regexp.MustCompile("(?ms)^```(\\w+)\n(.*?)^```")
)

// readGuide returns the guide of the checkout at root.
func readGuide(root string) (string, error) {
	guide, err := os.ReadFile(filepath.Join(root, "docs", "queues.md"))
	return string(guide), err
}

func guideExamples(guide string) (examples []guideExample, err error) {
	for section := range strings.SplitSeq(guide, "\n## ") {
		section, _, _ = strings.Cut(section, "\n### ")
		if found := guideOutput.FindStringSubmatch(section); found != nil {
			before, after, _ := strings.Cut(section, found[0])
			examples = append(examples, guideExample{found[1], found[2], strings.Join(codeIn(before, "sh"), ""), strings.Join(codeIn(after, "sh"), "")})
		}
	}
	if len(examples) == 0 {
		return nil, fmt.Errorf("the guide has no example that matches %s", guideOutput)
	}
	return examples, nil
}

// codeIn returns the code blocks of one language.
func codeIn(markdown, language string) (blocks []string) {
	for _, block := range codeBlock.FindAllStringSubmatch(markdown, -1) {
		if block[1] == language {
			blocks = append(blocks, block[2])
		}
	}
	return blocks
}
