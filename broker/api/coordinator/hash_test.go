package coordinator

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

// Values of java.lang.String.hashCode, and where Kafka 4.4 keeps these groups.
func TestKeysAreHashedAsJavaDoes(t *testing.T) {
	for s, want := range map[string]int32{
		"":                   0,
		"a":                  97,
		"hello":              99162322,
		"Hello, World!":      1498789909,
		"ä":                  228,
		"😀":                  1772899,
		"polygenelubricants": -2147483648,
	} {
		if got := hashCode(s); got != want {
			t.Errorf("hashCode(%q) = %d, want %d", s, got, want)
		}
	}
	for group, want := range map[string]int32{"s1": 14, "": 0, "j1": 35, "c8": 25, "v3": 9, "c1": 18, "polygenelubricants": 0} {
		if got := PartitionFor(group, 50); got != want {
			t.Errorf("group %q is in partition %d, want %d", group, got, want)
		}
	}
}

func TestGroupsAreInThePartitionsWhereKafkaStoresThem(t *testing.T) {
	data, err := os.ReadFile("testdata/kafka-group-partitions.tsv")
	if err != nil {
		t.Fatal(err)
	}
	groups, wrong := 0, 0
	for line := range strings.Lines(string(data)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		want, quoted, _ := strings.Cut(strings.TrimSpace(line), "\t")
		group, err := strconv.Unquote(quoted)
		if err != nil {
			t.Fatalf("line %q: %v", line, err)
		}
		groups++
		if got := PartitionFor(group, 50); strconv.Itoa(int(got)) != want {
			if wrong++; wrong <= 5 {
				t.Errorf("group %q is in partition %d, want %s", group, got, want)
			}
		}
	}
	if groups != 1000 || wrong > 0 {
		t.Errorf("%d of %d groups are in the wrong partition, want 0 of 1000", wrong, groups)
	}
}
