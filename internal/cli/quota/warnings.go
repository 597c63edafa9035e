package quota

import (
	"cmp"
	"context"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/server/usage"
)

// lookupTimeout limits the search for the clients of a new quota, which is set by then.
const lookupTimeout = 2 * time.Second

// isUnseen reports whether the nodes know no client of a quota. It returns false if they do not say.
func isUnseen(ctx context.Context, b *connect.Bootstrap, q *api.Quota) bool {
	request := adminapi.ListClients{
		User: ui.Either(q.User == "*", "", q.User), ClientID: ui.Either(q.ClientID == "*", "", q.ClientID), Limit: 100,
	}
	if request.User+request.ClientID == "" {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	cl, err := b.Outline(ctx)
	if err != nil {
		return false
	}
	list, err := connect.AskAny(ctx, cl, request)
	if err != nil || len(list.Missing) > 0 || list.Matching > len(list.Clients) {
		return false
	}

	// The list also has the client ids that only contain the text.
	return !slices.ContainsFunc(list.Clients, func(c adminapi.KafkaClient) bool {
		id := cmp.Or(request.ClientID, c.ClientID)
		return c.ClientID == id || (c.Pattern && c.ClientID == usage.Pattern(id))
	})
}
