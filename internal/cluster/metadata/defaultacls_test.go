package metadata

import (
	"bytes"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
)

// founded returns a cluster of three nodes that has had this cluster version from its beginning.
func founded(t *testing.T, version feature.Version) *meta {
	m := newMeta(t)
	members := founders(map[ident.NodeID]ident.DirectoryID{1: dirID(1)})
	m.must(&Genesis{ClusterID: "c", Members: members, Coordinators: 1, Version: version})
	for node := 1; node <= 3; node++ {
		m.must(registration(node, node, 0))
	}
	return m
}

func TestDefaultACLMode(t *testing.T) {
	reports := func(required bool, nodes ...ident.NodeID) func(*meta) {
		return func(m *meta) {
			for _, node := range nodes {
				report := &ReportAuthentication{Node: node, Required: required, At: 7}
				before, needed := m.img().Security(), m.img().Needs(report)
				m.must(report)
				if changed := m.img().Security() != before; changed != needed || m.img().Needs(report) {
					m.t.Errorf("%+v: needed %v, changed %v, still needed %v", report, needed, changed, m.img().Needs(report))
				}
			}
		}
	}
	open := func(nodes ...ident.NodeID) func(*meta) { return reports(false, nodes...) }
	secured := func(nodes ...ident.NodeID) func(*meta) { return reports(true, nodes...) }
	do := func(c Command) func(*meta) { return func(m *meta) { m.must(c) } }
	all := nodes(1, 2, 3)
	upgrade := do(&SetClusterVersion{ClusterVersion: ClusterVersion{Version: feature.V011}, Nodes: all})
	downgrade := do(&SetClusterVersion{ClusterVersion: HeldAt(&feature.Hold{Version: feature.V010, Since: time.Now()})})
	off, audit := do(&SetACLMode{Mode: ACLOff}), do(&SetACLMode{Mode: ACLAudit})
	retire := do(&RetireBroker{Node: 3})
	admin := do(&AlterUsers{Users: []UserChange{{Name: "admin", Superuser: new(true)}}, Secret: NewSecret(), At: 6})

	type steps []func(*meta)
	for name, tc := range map[string]struct {
		founded feature.Version
		steps   steps
		want    ACLMode
	}{
		"new and secured":         {feature.V011, steps{secured(2)}, ACLOn},
		"new, and one node open":  {feature.V011, steps{secured(2), open(1)}, ACLOn},
		"new and open":            {feature.V011, steps{admin, open(1, 2, 3)}, ACLOff},
		"being secured":           {feature.V011, steps{open(1, 2, 3), secured(3, 1), admin}, ACLOff},
		"secured later":           {feature.V011, steps{open(1, 2, 3), admin, secured(3, 1, 2)}, ACLOn},
		"secured, no superuser":   {feature.V011, steps{open(1, 2, 3), secured(3, 1, 2)}, ACLOff},
		"the superuser is last":   {feature.V011, steps{open(1, 2, 3), secured(3, 1, 2), admin}, ACLOn},
		"opened before that":      {feature.V011, steps{open(1), secured(1), open(1), admin}, ACLOff},
		"opened again":            {feature.V011, steps{secured(1, 2, 3), open(1, 2, 3)}, ACLOn},
		"a stranger reports":      {feature.V011, steps{secured(9)}, ACLOff},
		"off is chosen":           {feature.V011, steps{admin, open(1, 2, 3), off, open(1), secured(1, 2, 3)}, ACLOff},
		"off is chosen later":     {feature.V011, steps{admin, secured(1), off, open(1), secured(1, 2, 3)}, ACLOff},
		"audit is chosen":         {feature.V011, steps{admin, open(1, 2, 3), audit, secured(1, 2, 3)}, ACLAudit},
		"the open node leaves":    {feature.V011, steps{admin, open(3), secured(1, 2), retire, secured(1)}, ACLOn},
		"upgraded while secured":  {feature.V010, steps{upgrade, secured(1, 2, 3), admin}, ACLOff},
		"upgraded, briefly open":  {feature.V010, steps{admin, upgrade, secured(1, 2, 3), open(3), secured(3)}, ACLOff},
		"secured after upgrade":   {feature.V010, steps{admin, upgrade, open(1, 2, 3), secured(1, 2, 3)}, ACLOn},
		"secured before upgrade":  {feature.V010, steps{admin, open(1, 2, 3), secured(1, 2, 3), upgrade}, ACLOff},
		"downgraded, and secured": {feature.V011, steps{admin, open(1), downgrade, upgrade, secured(1, 2, 3)}, ACLOff},
	} {
		t.Run(name, func(t *testing.T) {
			m := founded(t, tc.founded)
			wasDated := false
			for _, step := range tc.steps {
				before := m.img().Security()
				step(m)
				if now := m.img().Security(); now.Mode != before.Mode {
					wasDated = now.ChangedAt != before.ChangedAt
				}
				text := encoded(t, m.img())
				if !bytes.Equal(encoded(t, testkit.Must(ReadImage(bytes.NewReader(text)))), text) {
					t.Errorf("a restart changes the Image:\n%s", text)
				}
				if !m.img().hasDefaultACLs() && bytes.Contains(text, []byte(`"default"`)) {
					t.Errorf("release 0.10 cannot read the Image:\n%s", text)
				}
			}

			// The nodes' leases tell by the date that their ACLs are outdated.
			if s := m.img().Security(); s.Mode != tc.want || (s.Mode == ACLOn && !wasDated) {
				t.Errorf("the mode is %q since %d, want %q", s.Mode, s.ChangedAt, tc.want)
			}
		})
	}
}
