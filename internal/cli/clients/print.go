package clients

import (
	"cmp"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cli/quota"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/server/health"
)

func (o *command) printTable(w io.Writer, all []adminapi.KafkaClient) error {
	var rows [][]string
	for i := range all {
		c := &all[i]
		top := "-"
		if len(c.Kinds) > 0 {
			top = fmt.Sprintf("%s (%d)", c.Kinds[0].Kind, c.Kinds[0].Requests.Total)
		}
		rows = append(rows, []string{
			ui.OrDash(c.ClientID), ui.OrDash(c.User), ui.OrDash(c.Address), ui.OrDash(c.Library), connections(c),
			rate(c.Opened), byteRate(c.BytesIn), byteRate(c.BytesOut), rate(c.Requests), top,
			fmt.Sprint(c.Errors.Total), some(topicsOf(c), c.MoreTopics, inCell), o.queuedMean(c),

			some(c.Groups, c.MoreGroups, inCell), fmt.Sprint(c.Opened.Total), ui.Size(c.BytesIn.Total),
			ui.Size(c.BytesOut.Total), fmt.Sprint(c.Throttled.Total), queuedTotal(c), ui.NodeList(c.Nodes),
			age(c.IdleSeconds), lastError(c.Kinds...),
		})
	}
	header := []string{
		"CLIENT-ID", "USER", "ADDRESS", "LIBRARY", "CONNS", "NEW/S", "IN/S", "OUT/S", "REQ/S", "TOP REQUEST", "ERRORS",
		"TOPICS", "QUEUED/REQ",
	}
	wide := []string{"GROUPS", "OPENED", "IN", "OUT", "THROTTLED", "QUEUED", "NODES", "IDLE", "LAST ERROR"}
	return o.l.Table(w, header, wide, rows)
}

func (o *command) printDetails(w io.Writer, all []adminapi.KafkaClient) error {
	for i := range all {
		c := &all[i]
		ui.Printf(w, "client id %s, user %s, address %s\n", ui.OrDash(c.ClientID), ui.OrDash(c.User),
			ui.OrDash(c.Address))
		ui.Printf(w, "  library: %s\n  rack: %s\n", ui.OrDash(c.Library), ui.OrDash(c.Rack))
		ui.Printf(w, "  connections: %d open, %d in all, %s new a second, on nodes %s, idle for %s\n", c.Connections,
			c.Opened.Total, rate(c.Opened), ui.NodeList(c.Nodes), age(c.IdleSeconds))
		ui.Printf(w, "  groups: %s\n", some(c.Groups, c.MoreGroups, len(c.Groups)))
		ui.Printf(w, "  throttled: %s\n", ui.Counted(c.Throttled.Total, "response"))
		ui.Printf(w, "  queued: %s a request, %s in all\n", o.queuedMean(c), queuedTotal(c))
		printQuotas(w, c.Quotas)
		printQuotaAdvice(w, c)
		var kinds [][]string
		for _, k := range c.Kinds {
			kinds = append(kinds, []string{
				"  " + k.Kind, rate(k.Requests), fmt.Sprint(k.Requests.Total), fmt.Sprint(k.Errors.Total), lastError(k),
			})
		}
		topics := topicRows(c, func(topic string) []string { return []string{"  " + topic} })
		err := cmp.Or(section(w, []string{"  REQUEST", "REQ/S", "TOTAL", "ERRORS", "LAST ERROR"}, kinds),
			section(w, append([]string{"  TOPIC"}, topicHeader...), topics))
		if err != nil {
			return err
		}
		if c.MoreTopics {
			fmt.Fprintln(w, "  and more topics than the nodes remember")
		}
		fmt.Fprintln(w)
	}
	return nil
}

// printInvalidWriters prints the clients that have sent invalid records, if there are any.
func printInvalidWriters(w io.Writer, all []adminapi.InvalidWriter) error {
	var rows [][]string
	for _, c := range all {
		rows = append(rows, []string{
			ui.OrDash(c.ClientID), ui.OrDash(c.User), ui.OrDash(c.Address), fmt.Sprint(c.Records), c.Action,
			age(c.IdleSeconds) + " ago", c.Cause,
		})
	}
	return section(w, []string{"CLIENT-ID", "USER", "ADDRESS", "INVALID RECORDS", "ACTION", "LAST", "CAUSE"}, rows)
}

// printThrottled prints a line for each throttled client, after an empty one.
func printThrottled(w io.Writer, all []adminapi.ThrottledClient) {
	if len(all) > 0 {
		fmt.Fprintln(w)
	}
	for _, c := range all {
		user := ui.Either(c.User == api.AnonymousUser, "", fmt.Sprintf(" of user %q", c.User))
		state := "was throttled by a quota in the last seconds"
		if c.PauseSeconds > 0 {
			state = "is throttled by a quota, and has to pause for another " + age(c.PauseSeconds)
		}
		line := fmt.Sprintf("client %q%s at %s %s", c.ClientID, user, c.Address, state)
		ui.Printf(w, "%s; see 'chronik quota list'\n", line)
	}
}

// printSaturated prints a line for each saturated node, after an empty one.
func printSaturated(w io.Writer, all []api.Saturation) {
	if len(all) > 0 {
		fmt.Fprintln(w)
	}
	for _, s := range all {
		ui.Printf(w, "%s\n", health.SaturationText(s))
	}
}

// section prints a table after an empty line, if it has rows.
func section(w io.Writer, header []string, rows [][]string) error {
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return ui.Table(w, header, rows)
}

var topicHeader = []string{"ROLE", "BYTES/S", "RECORDS/S", "BYTES", "RECORDS", "IDLE", "REFUSED"}

// topicRows returns a row for each topic that a client writes or reads. first returns the cells before topicHeader.
func topicRows(c *adminapi.KafkaClient, first func(topic string) []string) (rows [][]string) {
	add := func(role string, topics []adminapi.ClientTopic) {
		for _, t := range topics {
			refused := ui.Either(role == "writer", fmt.Sprint(t.Refused), "-")
			rows = append(rows, append(first(t.Topic), role, byteRate(t.Bytes), rate(t.Records), ui.Size(t.Bytes.Total),
				fmt.Sprint(t.Records.Total), age(t.IdleSeconds), refused))
		}
	}
	add("writer", c.Writes)
	add("reader", c.Reads)
	return rows
}

// printQuotas prints the quotas that apply to a client. They are nil if the node has not named them.
func printQuotas(w io.Writer, all []api.Quota) {
	if len(all) == 0 {
		ui.Printf(w, "  quota: %s\n", ui.Either(all == nil, "unknown", "none"))
	}
	for _, q := range all {
		ui.Printf(w, "  quota: %s\n", quota.Describe(&q))
	}
}

// printQuotaAdvice prints examples of the narrowest quota that reaches a client, unless one throttles it already.
func printQuotaAdvice(w io.Writer, c *adminapi.KafkaClient) {
	if _, err := netip.ParseAddr(c.Address); err != nil || c.IsThrottled() {
		return
	}

	// In a quota, the name * would reach all others, too.
	var q api.Quota
	if !c.Pattern && c.ClientID != "*" {
		q.ClientID = c.ClientID
	}
	// A quota with a user would hide one that has only the client id.
	hidden := q.ClientID != "" && slices.ContainsFunc(c.Quotas, func(other api.Quota) bool { return other.User != "" })
	if (c.User != api.AnonymousUser || hidden) && c.User != "*" {
		q.User = c.User
	}
	if q.User+q.ClientID == "" {
		ui.Printf(w, "  to limit it: %s --connections 10\n", quota.SetCommand(api.Quota{IP: c.Address}))
		return
	}

	ui.Printf(w, "  to limit it: %s --produce 1MB --consume 1MB --processor 1\n", quota.SetCommand(q))
	// In a flood, each connection needs little, so only a tiny quota has an effect. An ordinary client that has just
	// started has as many new connections, so the line names its effect.
	if c.Opened.PerSecond >= 1 {
		ui.Printf(w, "  to nearly stop it, if it floods the nodes with connections: %s --processor 0.001\n",
			quota.SetCommand(q))
	}
	if text := operate.SharedIDWarning(&q); text != "" {
		ui.Printf(w, "  warning: %s\n", text)
	}
}

func topicsOf(c *adminapi.KafkaClient) (names []string) {
	for _, t := range slices.Concat(c.Writes, c.Reads) {
		if !slices.Contains(names, t.Topic) {
			names = append(names, t.Topic)
		}
	}
	return names
}

func lastError(kinds ...adminapi.ClientRequests) string {
	var last adminapi.ClientRequests
	for _, k := range kinds {
		newer := k.LastError != "" && k.LastErrorSeconds < last.LastErrorSeconds
		if newer || last.LastError == "" {
			last = k
		}
	}
	return ui.Either(last.LastError == "", "-", last.LastError+", "+age(last.LastErrorSeconds)+" ago")
}

// inCell is the number of names in a cell of a table.
const inCell = 2

// some returns the first names. more says that the list is incomplete.
func some(names []string, more bool, limit int) string {
	var first []string
	for _, name := range names[:min(len(names), limit)] {
		first = append(first, ui.OrDash(name))
	}
	text := strings.Join(first, ",")
	switch {
	case more:
		return text + " and more"
	case len(names) > limit:
		return fmt.Sprintf("%s and %d more", text, len(names)-limit)
	}
	return ui.OrDash(text)
}

func connections(c *adminapi.KafkaClient) string {
	return ui.Either(c.Connections == 0, "closed", strconv.Itoa(c.Connections))
}

func rate(n adminapi.Count) string {
	small := n.PerSecond > 0 && n.PerSecond < 10
	return strconv.FormatFloat(n.PerSecond, 'f', ui.Either(small, 1, 0), 64)
}

func byteRate(n adminapi.Count) string { return ui.Size(int64(n.PerSecond)) }

// queuedMean returns the time in the queue of a recent request.
func (o *command) queuedMean(c *adminapi.KafkaClient) string {
	// With --request, the time is that of all requests, but only some are counted.
	if o.request.Request != "" || c.Requests.PerSecond == 0 {
		return "-"
	}
	return shortMillis(c.QueuedMs.PerSecond / c.Requests.PerSecond)
}

func queuedTotal(c *adminapi.KafkaClient) string { return shortMillis(float64(c.QueuedMs.Total)) }

// shortMillis returns a time without a space: "0s", "850ms", "2.4s".
func shortMillis(ms float64) string {
	precision := ui.Either(ms < 1000, time.Millisecond, 100*time.Millisecond)
	return time.Duration(ms * float64(time.Millisecond)).Round(precision).String()
}

func age(seconds int64) string { return ui.ShortTime(float64(seconds)) }
