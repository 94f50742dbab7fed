package checkpointfile

import (
	"bufio"
	"bytes"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
)

const (
	// checksumPrefix begins the line with the checksum. To Kafka, the line is an entry for partition 0 of a topic
	// "#crc32c".
	checksumPrefix = "#crc32c 0 "
	// maxEntries is the largest plausible number of entries.
	maxEntries = 10_000_000
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// VerifyChecksum checks the content of a checkpoint file against the checksum in its last line, if it has one.
func VerifyChecksum(b []byte) error {
	// Find the start of the last line. The search leaves out the final byte, which is the newline that ends that line.
	lastLineStart := bytes.LastIndexByte(b[:max(len(b)-1, 0)], '\n') + 1
	stored, ok := strings.CutPrefix(string(b[lastLineStart:]), checksumPrefix)
	if !ok {
		return nil // the file has no checksum
	}
	stored = strings.TrimSpace(stored)
	if computed := crc32.Checksum(b[:lastLineStart], castagnoli); stored != strconv.FormatUint(uint64(computed), 10) {
		return fmt.Errorf("stored CRC %s does not match computed CRC %d", stored, computed)
	}
	return nil
}

// parse decodes a checkpoint file in the format that the package comment shows, and verifies its checksum.
func parse(b []byte) (map[Key]int64, error) {
	in := bufio.NewScanner(bytes.NewReader(b))
	readNumber := func(line int) (int, error) {
		if !in.Scan() {
			return 0, fmt.Errorf("line %d is missing", line)
		}
		n, err := strconv.Atoi(strings.TrimSpace(in.Text()))
		if err != nil {
			return 0, fmt.Errorf("line %d: %w", line, err)
		}
		return n, nil
	}
	version, err := readNumber(1)
	if err != nil {
		return nil, err
	}
	count, err := readNumber(2)
	if err != nil {
		return nil, err
	}
	if version != 0 || count < 0 || count > maxEntries {
		return nil, fmt.Errorf("invalid header: version %d, %d entries", version, count)
	}
	entries := map[Key]int64{}
	checksums := 0 // lines with a checksum, which the header counts as entries
	for in.Scan() {
		if strings.HasPrefix(in.Text(), checksumPrefix) {
			checksums++
			continue
		}
		key, offset, ok := parseEntry(in.Text())
		if !ok {
			return nil, fmt.Errorf("invalid entry %q", in.Text())
		}
		entries[key] = offset
	}
	if err := in.Err(); err != nil {
		return nil, err
	}
	if n := len(entries) + checksums; n != count {
		return nil, fmt.Errorf("found %d entries, but the header says %d", n, count)
	}
	return entries, VerifyChecksum(b)
}

// parseEntry decodes a line of the form "topic partition offset".
func parseEntry(line string) (key Key, offset int64, ok bool) {
	fields := strings.Fields(line)
	if len(fields) != 3 {
		return Key{}, 0, false
	}
	partition, err := strconv.ParseInt(fields[1], 10, 32)
	if err != nil {
		return Key{}, 0, false
	}
	offset, err = strconv.ParseInt(fields[2], 10, 64)
	if err != nil || offset < 0 {
		return Key{}, 0, false
	}
	return Key{fields[0], int32(partition)}, offset, true
}

// format returns the content of a checkpoint file with the entries, sorted, and a checksum.
func format(entries map[Key]int64) []byte {
	lines := make([]string, 0, len(entries))
	for key, offset := range entries {
		lines = append(lines, fmt.Sprintf("%s %d %d\n", key.Topic, key.Partition, offset))
	}
	slices.Sort(lines)
	// The header is the version, 0, and the number of lines that follow, including the line with the checksum.
	b := fmt.Appendf(nil, "0\n%d\n%s", len(lines)+1, strings.Join(lines, ""))
	return fmt.Appendf(b, "%s%d\n", checksumPrefix, crc32.Checksum(b, castagnoli))
}
