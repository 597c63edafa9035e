package metadata

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"chronik/internal/cluster/groupconfig"
	"chronik/internal/security/acl"
)

const limitSetting = "share.delivery.count.limit"

// configure changes settings of a consumer group or share group.
func (m *meta) configure(id string, ops ...ConfigAlterOp) {
	m.t.Helper()
	if err := m.tryOps(id, ops...); err != nil {
		m.t.Fatal(err)
	}
}

func (m *meta) tryOps(id string, ops ...ConfigAlterOp) *Error {
	m.t.Helper()
	return m.alterGroup(AlterResource{Type: ResourceGroup, Name: id, Ops: ops})
}

func (m *meta) alterGroup(r AlterResource) *Error {
	m.t.Helper()
	return m.must(&AlterGroupConfigs{Resources: []AlterResource{r}}).(*AlterConfigsResult).Resources[0].Err
}

func TestAlterGroupConfigs(t *testing.T) {
	m := cluster(t, 1)
	before := m.img()
	m.configure("b", op(limitSetting, OpSet, "3"), op("share.isolation.level", OpSet, "read_committed"))
	m.configure("a", op(limitSetting, OpSet, "4"))
	if got := m.img().GroupSettings("b"); got.DeliveryLimit != 3 || !got.ReadCommitted {
		t.Errorf("b has %+v", got)
	}
	if got := slices.Collect(m.img().ConfiguredGroups()); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("the groups with settings are %v", got)
	}
	if before.GroupSettings("b") != groupconfig.Default() || m.img().GroupSettings("c") != groupconfig.Default() {
		t.Error("an older Image or another group has the settings, too")
	}
	replace := AlterResource{ResourceGroup, "b", true, []ConfigAlterOp{op(limitSetting, OpSet, "6")}}
	if err := m.alterGroup(replace); err != nil {
		t.Fatal(err)
	}
	if got := m.img().GroupConfigs("b"); !maps.Equal(got, map[string]string{limitSetting: "6"}) {
		t.Errorf("after all were replaced, b has %v", got)
	}
}

func TestGroupSettingsSurvive(t *testing.T) {
	m := cluster(t, 3)
	m.configure("a", op(limitSetting, OpSet, "4"))
	read, err := ReadImage(bytes.NewReader(encoded(t, m.img())))
	if err != nil {
		t.Fatal(err)
	}
	for name, img := range map[string]*Image{"snapshot": read, "recovery": recovered(m, 1, Recovery{}).img()} {
		if got := img.GroupSettings("a").DeliveryLimit; got != 4 {
			t.Errorf("after a %s, the limit is %d", name, got)
		}
	}
}

func TestReadersCannotAlterGroupConfigs(t *testing.T) {
	m := cluster(t, 1)
	m.superuser("admin")
	m.must(&SetACLMode{Mode: ACLOn})
	reads := allow("a", "g")
	reads.Resource, reads.Operation = acl.Group, acl.DescribeConfigs
	m.must(&AlterACLs{Create: []acl.ACL{reads}})
	cmd := &AlterGroupConfigs{[]AlterResource{{ResourceGroup, "g", false, []ConfigAlterOp{op("x", OpSet, "1")}}}}
	if r := m.do(forClient(t, "a", cmd)); !errors.Is(r.Err, ErrGroupForbidden) || m.img().GroupConfigs("g") != nil {
		t.Errorf("%v; the group has %v", r.Err, m.img().GroupConfigs("g"))
	}
}

func TestRefusedGroupConfigs(t *testing.T) {
	m := cluster(t, 1)
	good := op(limitSetting, OpSet, "4")
	var many []ConfigAlterOp
	for i := range maxGroupConfigs + 1 {
		many = append(many, op(strconv.Itoa(i), OpSet, "1"))
	}
	for name, tc := range map[string]struct{ got, want *Error }{
		"no id":    {m.tryOps("", good), ErrInvalidRequest},
		"long id":  {m.tryOps(strings.Repeat("a", maxGroupID+1), good), ErrInvalidRequest},
		"a topic":  {m.alterGroup(AlterResource{ResourceTopic, "a", false, many[:1]}), ErrInvalidRequest},
		"append":   {m.tryOps("a", good, op("x", OpAppend, "1")), ErrInvalidRequest},
		"no value": {m.tryOps("a", good, ConfigAlterOp{Name: "x"}), ErrInvalidRequest},
		"long":     {m.tryOps("a", good, op("x", OpSet, strings.Repeat("1", maxGroupConfig))), ErrInvalidConfig},
		"many":     {m.tryOps("a", many...), ErrInvalidConfig},
	} {
		if tc.got == nil || !errors.Is(tc.got, tc.want) {
			t.Errorf("%s: got %v, want %v", name, tc.got, tc.want)
		}
	}
	if got := slices.Collect(m.img().ConfiguredGroups()); len(got) > 0 {
		t.Errorf("refused changes have given settings to %d groups", len(got))
	}
}

func TestTooManyConfiguredGroups(t *testing.T) {
	w, good := newWork(cluster(t, 1).img()), []ConfigAlterOp{op(limitSetting, OpSet, "4")}
	for i := range MaxConfiguredGroups {
		if err := w.alterGroup(&AlterResource{ResourceGroup, strconv.Itoa(i), false, good}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.alterGroup(&AlterResource{ResourceGroup, "new", false, good}); err == nil {
		t.Error("one more group gets settings")
	}
	if err := w.alterGroup(&AlterResource{ResourceGroup, "7", false, good}); err != nil {
		t.Errorf("a group with settings cannot change them: %v", err)
	}
}

func TestOnlyTheCacheHasTheBoundsOfTheNode(t *testing.T) {
	flags := map[string]string{"group.share.max.delivery.count.limit": "20"}
	m := cluster(t, 1)
	m.sm.cache.SetInterimSettings(flags)
	m.configure("g", op(limitSetting, OpSet, "25"))
	cached, applied := m.sm.cache.Image(), m.sm.Image()
	if got := cached.GroupSettings("g").DeliveryLimit; got != 20 || cached.GroupConfigs("g")[limitSetting] != "25" {
		t.Errorf("the limit is %d, and %v is stored", got, cached.GroupConfigs("g"))
	}
	if applied.ClusterSettings() != defaultClusterSettings || !bytes.Equal(encoded(t, cached), encoded(t, applied)) {
		t.Error("the replicated state depends on the settings of the node")
	}
}
