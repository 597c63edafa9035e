package validation

import (
	"cmp"
	"time"

	"chronik/internal/security/acl"
)

// Sender is a client that has sent invalid records lately.
type Sender struct {
	User, Address, ClientID string
	// Action is "refused", or "counted" if the topic has stored the records.
	Action  string
	Records int64
	// Cause is that of the last invalid batch, and Idle the time since that batch.
	Cause string
	Idle  time.Duration
}

// SendersTo returns the clients that have sent invalid records for a topic to this node.
func (v *Validator) SendersTo(topic string) (senders []Sender) {
	for _, s := range v.report.recent() {
		if s.topic == topic {
			senders = append(senders, Sender{
				User: cmp.Or(s.user, acl.UserName(acl.Anonymous)), Address: s.address(), ClientID: s.clientID,
				Action: s.action(), Records: int64(s.records), Cause: s.cause, Idle: time.Since(s.at),
			})
		}
	}
	return senders
}
