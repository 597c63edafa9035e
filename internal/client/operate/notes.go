package operate

import (
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
	"chronik/internal/client/kafkaerr"
)

// This file asks for the redrive state of a share group. Its coordinator is that of the consumer group GROUP.retried.

// errForeignCoordinator is the cause if a coordinator does not know the requests of package kafkaext.
var errForeignCoordinator = api.Errorf(api.ErrConflict, "the coordinator is no node of Chronik")

// redriveState returns what redrives and dismissals have done with a dead-letter topic.
func (c *Cluster) redriveState(ctx context.Context, group, topic string) (state kafkaext.RedriveState, _ error) {
	req := &kafkaext.DescribeRedriveStateRequest{Group: group, Topic: topic}
	err := c.atCoordinator(ctx, group+kafkaext.NotesSuffix, func() error {
		_, answer, err := c.askNotesCoordinator(ctx, group, req)
		if err != nil {
			return err
		}
		resp := answer.(*kafkaext.DescribeRedriveStateResponse)
		state = resp.State
		return resp.Failure.Err(resp.ErrorCode)
	})

	if errors.Is(err, errForeignCoordinator) {
		// A group without offsets has nothing handled, and any broker can tell that.
		stored, storedErr := c.offsetsOf(ctx, classicKind, group+kafkaext.NotesSuffix)
		if (storedErr == nil && len(stored) == 0) || errors.Is(storedErr, kerr.GroupIDNotFound) {
			return kafkaext.RedriveState{}, nil
		}
	}
	return state, err
}

// askNotesCoordinator sends a request to the node that has the redrive state of a share group.
func (c *Cluster) askNotesCoordinator(
	ctx context.Context, group string, req kmsg.Request,
) (node int, _ kmsg.Response, _ error) {
	notes := group + kafkaext.NotesSuffix
	found := c.adm.FindGroupCoordinators(ctx, notes)[notes]
	if found.Err != nil {
		return 0, nil, needsRight(groupError(notes, found.Err), "dead-letter records need the operation Describe", notes)
	}

	node = int(found.NodeID)
	resp, err := c.client.Broker(node).Request(ctx, req)
	if errors.Is(kafkaerr.Typed(err), kafkaerr.ErrTooOld) {
		err = api.Errorf(errForeignCoordinator, "broker %d has the redrive state of group %s, but is no node of "+
			"Chronik 0.10 or later", node, group)
	}
	return node, resp, err
}

// refuseNotes returns an error if a group has notes.
func (at groupOffsets) refuseNotes(group string) error {
	for _, one := range at {
		if one.note {
			return errNotes(group)
		}
	}
	return nil
}

func errNotes(group string) error {
	queue := strings.TrimSuffix(group, kafkaext.NotesSuffix)
	return hint.With(api.Errorf(api.ErrConflict, "group %s tracks which dead-letter records of %s are handled. Only "+
		"a redrive or a dismissal changes its offsets, and they are deleted with "+
		"their dead-letter topic", group, queue),
		"'chronik group dead-letters "+queue+"' shows the pending records")
}
