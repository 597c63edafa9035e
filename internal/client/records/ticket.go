package records

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/storage/record"
)

// A ticket binds a send to its dry run, and makes it safe to repeat. It has a producer id that nobody else uses. The
// record is that producer's first batch, so its partition recognizes a second copy, whichever node sends it. No node
// keeps anything about a ticket. A forged one can do no more than a producer with the same permissions.

// TicketLifetime is how long a ticket is valid. Partitions remember even a short-lived producer for so long.
const TicketLifetime = 5 * time.Minute

const ticketVersion = 1

// ticket is encoded as its head and then its partitions, in big-endian order and base64.
type ticket struct {
	ticketHead
	partitions []int32
}

type ticketHead struct {
	Version  uint8
	TopicID  [16]byte
	Content  [8]byte
	Producer int64
	IssuedMs int64
	// Warned is Destination.Overwrites of the dry run.
	Warned bool
}

// contentOf identifies a record without its timestamp, which is usually the time of the request.
func contentOf(r record.Record) [8]byte {
	h := sha256.New()
	add := func(b []byte) {
		fmt.Fprint(h, b == nil, len(b), ":")
		h.Write(b)
	}
	add(r.Key)
	add(r.Value)
	for _, header := range r.Headers {
		add([]byte(header.Key))
		add(header.Value)
	}
	return [8]byte(h.Sum(nil))
}

// newTicket returns the ticket for a record that goes to these partitions.
func (c *Client) newTicket(ctx context.Context, t kadm.TopicDetail, to Destination, r record.Record, partitions []int32,
) (string, error) {
	resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, c.client)
	if err == nil {
		err = kafkaerr.FromCode("get a producer id", resp.ErrorCode, nil)
	}
	if err != nil {
		return "", err
	}

	head := ticketHead{
		Version: ticketVersion, TopicID: t.ID, Content: contentOf(r), Producer: resp.ProducerID,
		IssuedMs: time.Now().UnixMilli(), Warned: to.Overwrites,
	}
	return ticket{head, partitions}.String(), nil
}

func (t ticket) String() string {
	b, _ := binary.Append(nil, binary.BigEndian, t.ticketHead) // both have fixed sizes
	b, _ = binary.Append(b, binary.BigEndian, t.partitions)
	return base64.RawURLEncoding.EncodeToString(b)
}

var errTicketForm = api.Errorf(api.ErrInput, "the ticket is not valid: pass the field ticket of a dry run unchanged")

func parseTicket(text string) (t ticket, _ error) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return t, errTicketForm
	}
	n, err := binary.Decode(b, binary.BigEndian, &t.ticketHead)
	rest := b[n:]
	if err != nil || t.Version != ticketVersion || t.Producer < 0 || len(rest) == 0 || len(rest)%4 != 0 {
		return t, errTicketForm
	}
	t.partitions = make([]int32, len(rest)/4)
	_, err = binary.Decode(rest, binary.BigEndian, t.partitions)
	return t, err
}

// admits returns an error unless the ticket is for this record and place, and still prevents a duplicate.
func (t ticket) admits(topic kadm.TopicDetail, to Destination, r record.Record) error {
	switch {
	case t.TopicID != topic.ID:
		return outdated("the ticket is for another topic, or topic %s has been deleted and created again", to.Topic)
	case t.Content != contentOf(r):
		return outdated("the ticket is for another record")
	case to.Partition >= 0 && (len(t.partitions) > 1 || t.partitions[0] != to.Partition):
		return outdated("the ticket is for another partition")
	case time.Since(time.UnixMilli(t.IssuedMs)).Abs() >= TicketLifetime:
		return outdated("the preview is more than %.0f minutes old", TicketLifetime.Minutes())
	case to.Overwrites && !t.Warned:
		return outdated("since the preview, the key may have got a newer value or a tombstone")
	}
	for _, p := range t.partitions {
		if _, exists := topic.Partitions[p]; !exists {
			return errTicketForm
		}
	}
	return nil
}

// outdated returns the refusal of a ticket. An earlier request with it may have written the record.
func outdated(format string, args ...any) error {
	return api.Errorf(api.ErrConflict, "%s. This request has sent nothing: look at the topic, and begin with a new "+
		"preview if it needs the record", fmt.Sprintf(format, args...))
}
