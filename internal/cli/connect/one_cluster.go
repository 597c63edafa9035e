package connect

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/client/adminapi"
)

// oneCluster returns an error if the addresses are of several clusters. ids[i] is the cluster of addrs[i], or "".
func oneCluster(addrs, ids []string) error {
	first := slices.IndexFunc(ids, func(id string) bool { return id != "" })
	for i, id := range ids {
		if first >= 0 && adminapi.OtherCluster(ids[first], id) {
			return fmt.Errorf("the addresses are of different clusters: %s is of cluster %s, %s of cluster %s",
				addrs[first], ids[first], addrs[i], id)
		}
	}
	return nil
}

// seedAnswer is a client to which a bootstrap address has answered, and the cluster of that address.
type seedAnswer struct {
	client  *kgo.Client
	cluster string
}

// askSeed connects to one of the seeds. It asks for the cluster only if there are others to compare it with.
func askSeed(ctx context.Context, seeds []string, i int, opts []kgo.Opt) (seedAnswer, error) {
	cl, err := answering(ctx, seeds[i], opts)
	if err != nil || len(seeds) == 1 {
		return seedAnswer{client: cl}, err
	}

	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	resp, err := req.RequestWith(ctx, cl.SeedBrokers()[0])
	if err != nil {
		cl.Close()
		return seedAnswer{}, err
	}
	if resp.ClusterID == nil {
		return seedAnswer{client: cl}, nil
	}
	return seedAnswer{cl, *resp.ClusterID}, nil
}

// allAnswers calls ask for the numbers from 0 to n-1 at the same time. It returns when all calls have ended, or grace
// after the first success. errs[i] is nil if values[i] is a result. drop releases results that come too late.
func allAnswers[T any](
	ctx context.Context, n int, grace time.Duration, ask func(context.Context, int) (T, error), drop func(T),
) (values []T, errs []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		i     int
		value T
		err   error
	}
	answers := make(chan answer, n)
	values, errs = make([]T, n), slices.Repeat([]error{context.DeadlineExceeded}, n)
	for i := range n {
		go func() {
			value, err := ask(ctx, i)
			answers <- answer{i, value, err}
		}()
	}

	var end <-chan time.Time
	for open := n; open > 0; open-- {
		select {
		case a := <-answers:
			values[a.i], errs[a.i] = a.value, a.err
			if a.err == nil && end == nil {
				end = time.After(grace)
			}
		case <-end:
			go func() {
				for range open {
					if late := <-answers; late.err == nil {
						drop(late.value)
					}
				}
			}()
			return values, errs
		}
	}
	return values, errs
}
