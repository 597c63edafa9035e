// Package quota has the commands that limit the throughput of users and clients.
package quota

import (
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/security/quota"
)

const long = "A quota limits the bytes that a user or a client id may send and receive a second, the time for " +
	"which a node works on its requests, and the partitions that it creates and deletes. For IP addresses, it limits " +
	"new connections. Each node applies it to its own clients. A client above its quota is throttled; its requests " +
	"do not fail, except those that create and delete topics.\n\n" +
	"For each limit, only one quota applies to a client, even if another one is lower. As in Kafka, the quotas of its " +
	"user come first, then those of the user `*`, and then those without a user. Within each of these, its client id " +
	"comes before `*`, and that before none. So `--user '*'` hides each quota that has only a client id. " +
	"`chronik clients --details` shows the quotas that apply."

// Command returns 'chronik quota' with the commands below it.
func Command() *cobra.Command {
	var b connect.Bootstrap
	c := &cobra.Command{
		Use: "quota", Short: "limit the throughput of users and clients", Long: long, Args: cobra.NoArgs,
	}
	b.RegisterLocal(c)
	c.AddCommand(newSet(&b), newList(&b), newRemove(&b))
	return c
}

// Limits are the limits in the order of the list, with their flags.
var Limits = []struct{ Name, Flag, header, help string }{
	{
		quota.ProducerBytes, "produce", "PRODUCE B/S",
		"bytes that producers may send a second to each node, such as 10MB",
	},
	{
		quota.ConsumerBytes, "consume", "CONSUME B/S",
		"bytes that consumers may receive a second from each node, such as 10MB",
	},
	{
		quota.Requests, "processor", "CPU %",
		"CPU time of each node for requests, in percent of one core, such as 50",
	},
	{quota.Mutations, "partitions", "PARTITIONS/S", "partitions that clients may create and delete a second"},
	{
		quota.Connections, "connections", "CONNECTIONS/S",
		"connections that an IP address may open a second to each node; needs --ip",
	},
}

// quotaFlags name the clients of a quota.
type quotaFlags struct{ api.Quota }

func (q *quotaFlags) register(c *cobra.Command) {
	c.Flags().StringVar(&q.User, "user", "", "a user; '*' gives each user without a quota of its own this one")
	c.Flags().StringVar(&q.ClientID, "client-id", "",
		"a client id; '*' gives each client id without a quota of its own this one")
	c.Flags().StringVar(&q.IP, "ip", "",
		"an IP address, for --connections; '*' gives each address without a quota of its own this one")
}

func newSet(b *connect.Bootstrap) *cobra.Command {
	var q quotaFlags
	var r ui.Result
	inputs := make([]operate.LimitInput, len(Limits))
	c := &cobra.Command{
		Use: "set", Short: "set a quota", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := operate.ReadLimits(&q.Quota, inputs); err != nil {
				return ui.Usagef("%w", err)
			}
			if err := q.set(c, b, &r); err != nil {
				return err
			}
			ui.Note(c.ErrOrStderr(), operate.UnseenClientNotes(c.Context(), &q.Quota, clientsOf(b))...)
			return nil
		},
	}
	q.register(c)
	r.Register(c)
	for i, l := range Limits {
		inputs[i] = operate.LimitInput{Name: l.Name, Label: "--" + l.Flag}
		c.Flags().StringVar(&inputs[i].Text, l.Flag, "", l.help)
	}
	return c
}

// clientsOf returns a function that asks the admin API for the clients of the cluster.
func clientsOf(b *connect.Bootstrap) operate.ClientsFunc {
	return func(ctx context.Context, request adminapi.ListClients) (adminapi.ClientList, error) {
		cl, err := b.Outline(ctx)
		if err != nil {
			return adminapi.ClientList{}, err
		}
		return connect.AskAny(ctx, cl, request)
	}
}

func newRemove(b *connect.Bootstrap) *cobra.Command {
	var q quotaFlags
	var r ui.Result
	c := &cobra.Command{
		Use: "delete", Short: "delete a quota", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var limits []string
			for _, l := range Limits {
				if (l.Name == quota.Connections) == (q.IP != "") {
					limits = append(limits, l.Name)
				}
			}
			return q.remove(c, b, &r, limits)
		},
	}
	q.register(c)
	r.Register(c)
	return c
}

func (q *quotaFlags) set(c *cobra.Command, b *connect.Bootstrap, r *ui.Result) error {
	return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
		warnings, err := cl.SetQuota(ctx, &q.Quota, false)
		if err != nil {
			return err
		}

		ui.Warn(c.ErrOrStderr(), warnings...)
		value := q.result("set")
		if len(warnings) > 0 {
			value["warnings"] = warnings
		}
		return r.Print(c.OutOrStdout(), value, "set the quota of %s%s", operate.QuotaClients(&q.Quota),
			byteRates(&q.Quota))
	})
}

func (q *quotaFlags) remove(c *cobra.Command, b *connect.Bootstrap, r *ui.Result, limits []string) error {
	if err := operate.CheckQuotaClients(&q.Quota); err != nil {
		return ui.Usagef("%w", err)
	}
	return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
		absent, remaining, err := cl.DeleteQuota(ctx, &q.Quota, limits)
		if err != nil {
			return err
		}

		for _, other := range remaining {
			ui.Printf(c.ErrOrStderr(), "chronik: note: another quota still applies: %s\n", Describe(&other))
		}
		value, clients := q.result("removed"), operate.QuotaClients(&q.Quota)
		if absent {
			value["absent"] = true
			return r.Print(c.OutOrStdout(), value, "nothing to remove: %s has no quota", clients)
		}
		return r.Print(c.OutOrStdout(), value, "removed the quota of %s", clients)
	})
}

// result returns the JSON of a change.
func (q *quotaFlags) result(what string) map[string]any {
	return map[string]any{"user": q.User, "client_id": q.ClientID, "ip": q.IP, "quota": what}
}

// Describe returns the limits of a quota and its clients.
func Describe(q *api.Quota) string {
	var parts []string
	for _, l := range Limits {
		if _, set := q.Limits[l.Name]; set {
			parts = append(parts, l.Name+"="+rateText(q.Limits, l.Name))
		}
	}
	return strings.Join(parts, ", ") + " of " + operate.QuotaClients(q)
}

// byteRates spells out the sizes of a quota, because a unit such as Mb could be taken for bits.
func byteRates(q *api.Quota) string {
	var parts []string
	for _, l := range Limits {
		if _, set := q.Limits[l.Name]; set && (l.Name == quota.ProducerBytes || l.Name == quota.ConsumerBytes) {
			parts = append(parts, l.Flag+" "+rateText(q.Limits, l.Name))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return ": " + strings.Join(parts, " and ") + " bytes a second on each node"
}

func newList(b *connect.Bootstrap) *cobra.Command {
	header := []string{"USER", "CLIENT-ID", "IP"}
	for _, l := range Limits {
		header = append(header, l.header)
	}
	return (&connect.ListCommand[api.Quota]{
		Short:  "list the quotas",
		Ask:    (*operate.Cluster).Quotas,
		Header: header,
		Row: func(q *api.Quota) []string {
			row := []string{ui.OrDash(q.User), ui.OrDash(q.ClientID), ui.OrDash(q.IP)}
			for _, l := range Limits {
				row = append(row, rateText(q.Limits, l.Name))
			}
			return row
		},
	}).Command(b)
}

func rateText(limits map[string]float64, name string) string {
	if v, ok := limits[name]; ok {
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return "-"
}

// SetCommand returns the command line that sets a quota.
func SetCommand(q api.Quota) string {
	text := "chronik quota set"
	for _, who := range [][2]string{{"user", q.User}, {"client-id", q.ClientID}, {"ip", q.IP}} {
		text += ui.Either(who[1] != "", " --"+who[0]+" "+ui.ShellWord(who[1]), "")
	}
	for _, l := range Limits {
		if n, ok := q.Limits[l.Name]; ok {
			text += " --" + l.Flag + " " + strconv.FormatFloat(n, 'f', -1, 64)
		}
	}
	return text
}
