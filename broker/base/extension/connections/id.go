package connections

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/net/wire"
)

// ID names one connection of one run of a broker. Its text is like 2-k5xq7mza-417.
type ID struct {
	Node   int32
	Run    string // random at each start, because Number starts again
	Number uint64
}

func (id ID) String() string { return fmt.Sprintf("%d-%s-%d", id.Node, id.Run, id.Number) }

// ParseID reads the text of an ID. Its error wraps kerr.InvalidRequest.
func ParseID(text string) (ID, error) {
	nodeText, rest, _ := strings.Cut(text, "-")
	run, numberText, _ := strings.Cut(rest, "-")
	// A part that is not a number does not survive the comparison below.
	node, _ := strconv.ParseInt(nodeText, 10, 32)
	number, _ := strconv.ParseUint(numberText, 10, 64)
	id := ID{int32(node), run, number}
	if id.String() != text {
		return ID{}, &wire.Error{Code: kerr.InvalidRequest, Message: fmt.Sprintf("%.60q is not the ID of a connection", text)}
	}
	return id, nil
}
