package crash

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
)

// shortRounds is the default number of kills. MILLRACE_CRASH_ROUNDS overrides it; the suite does more.
const shortRounds = 3

func TestNothingAcknowledgedIsLostWhenTheBrokerIsKilled(t *testing.T) {
	rounds := shortRounds
	if s := os.Getenv("MILLRACE_CRASH_ROUNDS"); s != "" {
		var err error
		if rounds, err = strconv.Atoi(s); err != nil {
			t.Fatal(err)
		}
	}
	binary := filepath.Join(t.TempDir(), "millrace")
	if out, err := exec.Command("go", "build", "-o", binary, "millrace/tools/millrace").CombinedOutput(); err != nil {
		t.Fatalf("build millrace: %v\n%s", err, out)
	}
	o, err := parseOptions([]string{"--bin", binary, "--rounds", strconv.Itoa(rounds), "--max-alive", "700ms", "--big-log-gb", "0"})
	if err != nil {
		t.Fatal(err)
	}
	if err := run(t.Context(), o); err != nil {
		t.Fatal(err)
	}
}
