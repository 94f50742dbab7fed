package api

import (
	"context"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/admin"
	"millrace/tools/client/definitions"
	"millrace/tools/client/queues"
)

// consent is the part of a body that confirms a change that can lose stored data.
type consent struct {
	AcceptLoss bool `json:"accept_loss"`
}

func lossNotAccepted(sentences string) *problem {
	return &problem{http.StatusConflict, "LOSS_NOT_ACCEPTED", sentences + ` Nothing was changed. To confirm, add "accept_loss": true to the body.`}
}

func (c consent) approveFilter() queues.FilterApproval {
	if c.AcceptLoss {
		return nil
	}
	return func(r queues.FilterReview) error {
		if objection := r.Objection(); objection != "" {
			return lossNotAccepted(objection)
		}
		return nil
	}
}

// reviews returns the reviews of a change. Unless the loss is accepted, they set notes on what the change can lose later.
func (c consent) reviews(ctx context.Context, client *kgo.Client, notes *[]string) queues.AlterOptions {
	return queues.AlterOptions{Approve: c.approveFilter(), Review: func(all ...admin.Alteration) error {
		if c.AcceptLoss {
			return nil
		}
		losses, err := definitions.Losses(ctx, client, admin.New(client, timeout), all...)
		*notes = definitions.Texts(losses)
		if err != nil || !definitions.AtRisk(losses) {
			return err
		}
		return lossNotAccepted("This can lose data: " + strings.Join(*notes, "; ") + ".")
	}}
}
