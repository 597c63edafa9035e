package operate

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
)

// brokerError describes a broker's error about subject. It contains the broker's message, if there is one, and Kafka's
// name of the error.
func brokerError(subject string, err error, message string) error {
	if ke := (*kerr.Error)(nil); message != "" && errors.As(err, &ke) {
		return api.Errorf(err, "%s: %s (%s)", subject, message, ke.Message)
	}
	return fmt.Errorf("%s: %w", subject, err)
}

// ResponseError describes the error in a response about subject, with the broker's message. It returns nil if the
// response has no error.
func ResponseError(subject string, code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err == nil {
		return nil
	}
	return brokerError(subject, err, valueOf(message))
}

func valueOf(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// JoinErrors returns one error with the texts of all errs on one line.
func JoinErrors(errs []error) error {
	var text []string
	for _, err := range errs {
		text = append(text, err.Error())
	}
	if len(errs) < 2 {
		return cmp.Or(errs...)
	}
	return api.Errorf(errors.Join(errs...), "%s", strings.Join(text, "; "))
}

// refusedOnWindows is WSAECONNREFUSED, which Go does not take for ECONNREFUSED.
const refusedOnWindows = syscall.Errno(10061)

// missingParts splits the error of a request that every broker answers for its own part. If some have answered, their
// parts are worth showing, and missing names the others. With movable, a node that refuses the connection lacks
// nothing: it does not run, so other nodes have taken over its part.
func missingParts(err error, movable bool) (missing, failed error) {
	all := (*kadm.ShardErrors)(nil)
	if !errors.As(err, &all) || all.AllFailed {
		return nil, err
	}
	var errs []error
	for _, e := range all.Errs {
		if !movable || !errors.Is(e.Err, syscall.ECONNREFUSED) && !errors.Is(e.Err, refusedOnWindows) {
			errs = append(errs, fmt.Errorf("node %d: %w", e.Broker.NodeID, e.Err))
		}
	}
	if len(errs) == 0 {
		return nil, nil
	}
	return fmt.Errorf("the list is not complete: %w", JoinErrors(errs)), nil
}

// Text returns the text of err for a user. It names the problem where the text of Kafka's error does not.
func Text(err error) string {
	text, unknown := err.Error(), kerr.UnknownTopicOrPartition
	// kadm counts the errors before it names the first
	if all, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(all.Errs) > 0 {
		text = strings.ReplaceAll(text, all.Error(), all.Errs[0].Err.Error())
	}
	return strings.ReplaceAll(text, unknown.Error(), "there is no such topic or partition ("+unknown.Message+")")
}

// forUsers gives an error the text of Text. err may be nil.
func forUsers(err error) error {
	if err == nil {
		return nil
	}
	return api.Errorf(err, "%s", Text(err))
}
