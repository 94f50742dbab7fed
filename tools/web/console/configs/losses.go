package configs

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/admin"
	"millrace/tools/client/definitions"
	"millrace/tools/web/console/ui"
)

// reviewTimeout leaves time to show the page within limits.Timeout.
const reviewTimeout = 20 * time.Second

// ApproveLosses returns a *ui.Problem if alterations put stored data at risk, and sets the form's value "loss" to their digest. The page
// then has a checkbox "accept_loss" with that value, so a confirmation does not hold for a form that was edited afterwards. If only
// later data is at risk, it returns a note to append to the message about the success.
func ApproveLosses(ctx context.Context, client *kgo.Client, manage *admin.Client, form *ui.Form, all ...admin.Alteration) (note string, err error) {
	if form.Get("accept_loss") == digest(all) {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()
	losses, err := definitions.Losses(ctx, client, manage, all...)
	if err != nil || len(losses) == 0 {
		return "", err
	}
	text := strings.Join(definitions.Texts(losses), "; ") + "."
	if !definitions.AtRisk(losses) {
		return " Note that " + text, nil
	}
	form.Values.Set("loss", digest(all))
	return "", &ui.Problem{Status: http.StatusConflict, Title: "This change can lose data", Text: text + " Nothing has been changed yet. Confirm it below."}
}

func digest(all []admin.Alteration) string {
	var lines []string
	for _, a := range all {
		for _, c := range a.Changes {
			line := a.Scope.String() + " " + c.Name
			if c.Value != nil {
				line += "=" + *c.Value
			}
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	sum := sha256.Sum256([]byte(strings.Join(lines, "\x00")))
	return hex.EncodeToString(sum[:])
}
