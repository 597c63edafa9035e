package snapshot

import (
	"context"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

// PastOf describes what Forget removes. After a dry run the text has the amount.
func PastOf(t api.Forgotten) string {
	text := "the past of " + t.Describe()
	if t.StoredBytes > 0 {
		text += ui.Either(t.Deleted, ", ", ", up to ") + ui.Size(t.StoredBytes)
	}
	return text
}

// Forget sends the request to a node that uses the object store.
func Forget(
	ctx context.Context, b *connect.Bootstrap, req adminapi.ForgetTopic, limit time.Duration,
) (t api.Forgotten, _ error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cl, err := b.Cluster(ctx)
	if err != nil {
		return t, err
	}
	return connect.Ask(ctx, askStores(ctx, cl)[0].node, req)
}
