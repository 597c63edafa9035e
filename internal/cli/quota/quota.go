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

func (q *quotaFlags) check() error {
	switch {
	case q.User+q.ClientID+q.IP == "":
		return ui.Usagef("the quota is for no client: give --user, --client-id or both, or --ip")
	case q.IP != "" && q.User+q.ClientID != "":
		return ui.Usagef("a quota for an IP address has no user and no client id")
	}
	return nil
}

func newSet(b *connect.Bootstrap) *cobra.Command {
	var q quotaFlags
	var r ui.Result
	values := make([]string, len(Limits))
	c := &cobra.Command{
		Use: "set", Short: "set a quota", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			q.Limits = map[string]float64{}
			for i, l := range Limits {
				if values[i] == "" {
					continue
				}
				n, err := operate.ParseLimit(l.Name, values[i])
				if err != nil {
					return ui.Usagef("--%s %q: %w", l.Flag, values[i], err)
				}
				if (l.Name == quota.Connections) != (q.IP != "") {
					return ui.Usagef("--connections is for --ip, and the other limits are for --user and --client-id")
				}
				q.Limits[l.Name] = n
			}
			if len(q.Limits) == 0 {
				return ui.Usagef(
					"no limit is given: use --produce, --consume, --processor, --partitions or --connections")
			}
			if err := q.set(c, b, &r); err != nil {
				return err
			}
			if isUnseen(c.Context(), b, &q.Quota) {
				ui.Printf(c.ErrOrStderr(), "chronik: note: no node has seen %s in the last ten minutes; "+
					"'chronik clients' shows the names in use\n", operate.QuotaClients(&q.Quota))
			}
			return nil
		},
	}
	q.register(c)
	r.Register(c)
	for i, l := range Limits {
		c.Flags().StringVar(&values[i], l.Flag, "", l.help)
	}
	return c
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
	if err := q.check(); err != nil {
		return err
	}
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
	if err := q.check(); err != nil {
		return err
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
