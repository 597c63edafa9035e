package records

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/task"
	"chronik/internal/server/operate"
)

// retryPause is the time between two polls that have only errors. The client makes no pause after errors that it keeps.
const retryPause = 100 * time.Millisecond

// pollStored polls until there is more than errors of partitions that the client retries, or until ctx ends. It reports
// the partitions whose records cannot be read. Otherwise the command would wait silently for a lost object.
func (r *reading) pollStored(ctx context.Context) kgo.Fetches {
	for {
		fetches := r.cl.PollFetches(ctx)
		retried := true
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if len(p.Records) > 0 {
				delete(r.unreadable, p.Partition)
			}
			if errors.Is(p.Err, kerr.KafkaStorageError) && !r.unreadable[p.Partition] {
				r.unreadable[p.Partition] = true
				fmt.Fprintf(r.waiting.w, "chronik: waiting: %s-%d: %v\n", p.Topic, p.Partition,
					operate.ExplainFetch(p.Err))
			}
			retried = retried && p.Topic != "" && len(p.Records) == 0 && kerr.IsRetriable(p.Err)
		})
		if !retried || !task.Sleep(ctx, retryPause) {
			return fetches
		}
	}
}
