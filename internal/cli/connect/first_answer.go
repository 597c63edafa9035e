package connect

import (
	"context"
	"time"
)

// headStart is how long an address has to answer before the next one is asked, too.
const headStart = 250 * time.Millisecond

// firstAnswer calls ask for the numbers from 0 to n-1 until a call succeeds, and returns its result. The next call
// begins when one has failed, or after pause. So an address without a machine delays a command only for a moment. If
// all calls fail, it returns their errors. drop releases results that come too late; it may be nil.
func firstAnswer[T any](
	ctx context.Context, n int, pause time.Duration, ask func(context.Context, int) (T, error), drop func(T),
) (T, []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		i     int
		value T
		err   error
	}
	answers, errs := make(chan answer, n), make([]error, n)
	for begun, ended := 0, 0; ended < n; {
		var next <-chan time.Time
		if begun < n {
			i := begun
			go func() {
				value, err := ask(ctx, i)
				answers <- answer{i, value, err}
			}()
			begun++
			next = time.After(pause)
		}
		select {
		case <-next:
			continue
		case a := <-answers:
			ended++
			errs[a.i] = a.err
			if a.err != nil {
				continue
			}
			go func() {
				for range begun - ended {
					if late := <-answers; late.err == nil && drop != nil {
						drop(late.value)
					}
				}
			}()
			return a.value, nil
		}
	}
	var none T
	return none, errs
}
