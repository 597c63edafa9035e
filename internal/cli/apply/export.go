package apply

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/security/acl"
)

const exportLong = "Print the topics, settings, schemas, ACLs and quotas of the cluster as a file for `chronik " +
	"apply`. It is sorted, and has only the settings that were set. It has no users, passwords or records.\n\n" +
	"The command fails if the user may not read all of a part. `--only` selects the other parts."

// exportParts are the values of --only. The part schemas includes compatibility.
var exportParts = slices.DeleteFunc(slices.Clone(parts), func(part string) bool { return part == "compatibility" })

// Export returns 'chronik export'.
func Export() *cobra.Command {
	var f clusterFlags
	var only []string
	c := &cobra.Command{
		Use: "export", Short: "print the cluster as a file for 'chronik apply'", Long: exportLong, Args: cobra.NoArgs,
		PreRunE: func(*cobra.Command, []string) error { return checkKinds("--only", only, exportParts) },
		RunE: func(c *cobra.Command, _ []string) error {
			return f.with(c, func(from *target) error {
				e := &exporter{target: from, log: c.ErrOrStderr(), ownRegistry: !c.Flag("registry").Changed}
				text, err := e.export(c.Context(), only)
				if err == nil {
					_, err = ui.Data(c.OutOrStdout()).Write(text)
				}
				return err
			})
		},
	}
	f.register(c)
	c.Flags().StringSliceVar(&only, "only", exportParts, "the parts to print, separated by commas")
	return c
}

type exporter struct {
	*target
	log io.Writer
	// ownRegistry: no flag names the registry, so it is asked only if the cluster has its topic.
	ownRegistry bool
	top         mapping
}

// addSettings adds a key with the settings, unless there are none.
func (m *mapping) addSettings(kind *settingKind, all map[string]string) {
	var settings mapping
	all = managed(kind, all)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name] == "" {
			settings.add(name, "")
		} else {
			settings.add(name, bare(withUnit(name, all[name])))
		}
	}
	if len(all) > 0 {
		m.add("settings", settings)
	}
}

func (e *exporter) export(ctx context.Context, only []string) ([]byte, error) {
	read := map[string]func(context.Context) error{
		"settings": e.settings, "topics": e.topics, "groups": e.groups, "schemas": e.schemas, "acls": e.acls,
		"quotas": e.quotas,
	}
	for _, part := range exportParts {
		if !slices.Contains(only, part) {
			continue
		}
		if err := read[part](ctx); err != nil {
			return nil, hint.With(fmt.Errorf("cannot export the %s: %w", part, err),
				cmp.Or(hint.Of(err), ui.Either(len(only) > 1, "--only selects the other parts", "")))
		}
	}
	var b bytes.Buffer
	encoder := yaml.NewEncoder(&b)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(node(e.top)), encoder.Close())
	return append(bytes.TrimSuffix(b.Bytes(), []byte(endMarker+"\n")), endMarker+"\n"...), err
}

func (e *exporter) settings(ctx context.Context) error {
	now, err := nodeSettings(ctx, e.cluster)
	if err != nil {
		return err
	}
	e.top.addSettings(clusterSettings, now.Cluster)
	if len(now.Cluster) == 0 {
		e.top.add("settings", mapping{})
	}
	return nil
}

// checkSeesAll returns an error if ACLs may hide topics or subjects from the user. Lists leave those out in silence.
func (e *exporter) checkSeesAll(ctx context.Context) error {
	settings, err := e.cluster.Settings(ctx)
	if err != nil || settings[operate.ACLMode] != "on" {
		return needs(err, "the ACL mode", acl.DescribeConfigs)
	}
	acls, _, err := presentACLs(ctx, e.cluster)
	if err != nil {
		return err
	}
	names := []string{rand.Text()} // only an ACL for all topics covers it
	for _, a := range acls {
		if a.Resource == acl.Topic && a.Permission == acl.Deny {
			names = append(names, a.Name)
		}
	}
	all, err := e.cluster.MayDescribe(ctx, names...)
	if err == nil && !all {
		err = errors.New("this needs the operation Describe on all topics, because the others would be missing")
	}
	return err
}

func (e *exporter) topics(ctx context.Context) error {
	rows, err := e.cluster.Topics(ctx)
	if err = cmp.Or(err, e.checkSeesAll(ctx)); err != nil {
		return err
	}
	rows = slices.DeleteFunc(rows, func(t adminapi.Topic) bool { return t.Internal || isInternal(t.Topic) })
	var names []string
	for _, t := range rows {
		names = append(names, t.Topic)
	}
	defaults, err1 := nodeSettings(ctx, e.cluster)
	layers, err2 := e.cluster.SettingLayers(ctx, kmsg.ConfigResourceTypeTopic, names...)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	var all mapping
	for _, t := range rows {
		if err := layers[t.Topic].Err; err != nil {
			return err
		}
		var one mapping
		one.add("partitions", t.Partitions)
		// Otherwise the export of a single node would give the topics of a larger cluster one replica.
		if strconv.Itoa(t.ReplicationFactor) != defaults.Node["default.replication.factor"] {
			one.add("replicas", t.ReplicationFactor)
		}
		one.addSettings(topicSettings, layers[t.Topic].Own)
		all.add(t.Topic, one)
	}
	e.top.add("topics", all)
	return nil
}

func (e *exporter) groups(ctx context.Context) error {
	_, _, err := presentACLs(ctx, e.cluster) // the same permission shows all groups
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return errors.New("this needs the operation Describe on the cluster, because groups would be missing")
	}
	names, err := e.cluster.ConfiguredGroups(ctx)
	if err != nil {
		return err
	}
	layers, err := e.cluster.SettingLayers(ctx, kmsg.ConfigResourceTypeGroupConfig, names...)
	if err != nil {
		return err
	}
	var all mapping
	for _, name := range names {
		if err := layers[name].Err; err != nil {
			return err
		}
		var one mapping
		one.addSettings(groupSettings, layers[name].Own)
		all.add(name, one)
	}
	e.top.add("groups", all)
	return nil
}

func (e *exporter) acls(ctx context.Context) error {
	all, open, err := presentACLs(ctx, e.cluster)
	if open {
		fmt.Fprintln(e.log, "chronik: note: the file has no ACLs: the cluster has no users, and its ACL mode is off")
	}
	if open || err != nil {
		return err
	}
	// The operations of a user on a resource share an entry.
	operations := map[acl.ACL][]*yaml.Node{}
	slices.SortFunc(all, func(a, b acl.ACL) int { return a.Compare(&b) })
	for _, a := range all {
		op := a.Operation
		a.Operation = 0
		operations[a] = append(operations[a], node(op.String()))
	}
	list := []*yaml.Node{}
	for _, a := range slices.SortedFunc(maps.Keys(operations), func(a, b acl.ACL) int {
		return cmp.Or(strings.Compare(a.Principal, b.Principal), a.Compare(&b))
	}) {
		var one mapping
		user := acl.UserName(a.Principal)
		one.add(ui.Either(a.IsForGroup(), "principal", "user"),
			ui.Either(strings.HasPrefix(user, acl.UserPrefix), a.Principal, user))
		one.add(strings.ToLower(a.Permission.String()), operations[a])
		one.content[len(one.content)-1].Style = yaml.FlowStyle
		if a.Resource == acl.Cluster {
			one.add("cluster", true)
		} else {
			one.add(resourceKeys[a.Resource], a.Name)
		}
		if a.Pattern == acl.Prefixed || operate.HasStar(a.Name) {
			one.add("prefix", a.Pattern == acl.Prefixed)
		}
		if a.Host != acl.Wildcard {
			one.add("host", a.Host)
		}
		list = append(list, node(one))
	}
	e.top.add("acls", list)
	return nil
}

func (e *exporter) quotas(ctx context.Context) error {
	all, err := e.cluster.Quotas(ctx)
	slices.SortFunc(all, func(a, b api.Quota) int {
		return strings.Compare(operate.QuotaClients(&a), operate.QuotaClients(&b))
	})
	list := []*yaml.Node{}
	for _, q := range all {
		var one mapping
		for _, who := range [][2]string{{"user", q.User}, {"client_id", q.ClientID}, {"ip", q.IP}} {
			if who[1] != "" {
				one.add(who[0], who[1])
			}
		}
		limits := limitTexts(q.Limits)
		for _, key := range slices.Sorted(maps.Keys(limits)) {
			one.add(key, bare(limits[key]))
		}
		list = append(list, node(one))
	}
	e.top.add("quotas", list)
	return needs(err, "quotas", acl.DescribeConfigs)
}
