package plant

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Bug replaces some text that occurs once in a source file.
type Bug struct{ File, Correct, Wrong string }

// Apply returns the changed file. root is the root of the checkout.
func (b Bug) Apply(root string) ([]byte, error) {
	source, err := os.ReadFile(filepath.Join(root, b.File))
	if err != nil {
		return nil, err
	}
	if n := strings.Count(string(source), b.Correct); n != 1 {
		return nil, fmt.Errorf("%s contains %q %d times instead of once", b.File, b.Correct, n)
	}
	return []byte(strings.Replace(string(source), b.Correct, b.Wrong, 1)), nil
}

// Overlay writes the changed file to dir, and returns the flag that makes a go command use it. The command must run in root.
func (b Bug) Overlay(root, dir string) (flag string, err error) {
	source, err := b.Apply(root)
	if err != nil {
		return "", err
	}
	changed, overlay := filepath.Join(dir, "planted.go"), filepath.Join(dir, "overlay.json")
	replacements, err := json.Marshal(map[string]any{"Replace": map[string]string{b.File: changed}})
	return "-overlay=" + overlay, errors.Join(err, os.WriteFile(changed, source, 0o644), os.WriteFile(overlay, replacements, 0o644))
}
