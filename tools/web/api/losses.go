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

// approveLosses returns notes on what the alterations can lose later, unless the loss is accepted.
func (c consent) approveLosses(ctx context.Context, client *kgo.Client, alterations ...admin.Alteration) (notes []string, _ error) {
	if c.AcceptLoss {
		return nil, nil
	}
	losses, err := definitions.Losses(ctx, client, admin.New(client, timeout), alterations...)
	if err != nil || !definitions.AtRisk(losses) {
		return definitions.Texts(losses), err
	}
	return nil, lossNotAccepted("This can lose data: " + strings.Join(definitions.Texts(losses), "; ") + ".")
}
