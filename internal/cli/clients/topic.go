package clients

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const (
	topicClients = 20
	// topicTimeout is short, because many users of 'topic describe' do not reach an admin address.
	topicTimeout = 3 * time.Second
)

// OfTopic returns the busiest writers and readers of a topic, or nil if no admin address gives them.
func OfTopic(ctx context.Context, b *connect.Bootstrap, topic string) *adminapi.ClientList {
	ctx, cancel := context.WithTimeout(ctx, topicTimeout)
	defer cancel()
	cl, err := b.Outline(ctx)
	if err != nil {
		return nil
	}
	list, err := connect.AskAny(ctx, cl, adminapi.ListClients{Topic: topic, Limit: topicClients})
	if err != nil {
		return nil
	}
	return &list
}

// PrintOfTopic prints the result of OfTopic.
func PrintOfTopic(w io.Writer, topic string, list *adminapi.ClientList) error {
	command := "'chronik clients --topic " + topic + "'"
	if list == nil {
		fmt.Fprintf(w, "\nwriters and readers are not known: %s says why\n", command)
		return nil
	}
	var rows [][]string
	for i := range list.Clients {
		c := &list.Clients[i]
		rows = append(rows, topicRows(c, func(string) []string {
			groups := some(c.Groups, c.MoreGroups, inCell)
			return []string{ui.OrDash(c.ClientID), ui.OrDash(c.User), ui.OrDash(c.Address), connections(c), groups}
		})...)
	}
	if len(rows) == 0 {
		fmt.Fprintln(w, "\nno recent writers or readers")
	}
	err := section(w, append([]string{"CLIENT-ID", "USER", "ADDRESS", "CONNS", "GROUPS"}, topicHeader...), rows)
	if more := list.Matching - len(list.Clients); more > 0 {
		fmt.Fprintf(w, "and %s: see %s\n", ui.Counted(more, "more client"), command)
	}
	invalid := list.InvalidWriters[:min(len(list.InvalidWriters), topicClients)]
	err = cmp.Or(err, printInvalidWriters(w, invalid))
	if more := len(list.InvalidWriters) - len(invalid); more > 0 {
		fmt.Fprintf(w, "and %s with invalid records: see %s\n", ui.Counted(more, "more client"), command)
	}
	for _, line := range missing(list) {
		fmt.Fprintln(w, line)
	}
	return err
}
