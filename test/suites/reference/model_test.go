//go:build integration

package reference

import (
	"cmp"
	"go/types"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/security/acl"
)

// shape is the JSON that encoding/json writes for a Go type.
type shape struct {
	// name is that of an object or an enum of the model. Without it, kind is one of JSON Schema's types, or "" for any
	// value. The kind "object" is a map.
	name, kind string
	format     string // of OpenAPI, such as int64 or date-time
	element    *shape // of an array or a map
	nullable   bool
}

// object is the JSON of a struct.
type object struct {
	goName, comment string
	fields          []field
}

type field struct {
	name, comment string
	shape         *shape
	optional      bool
}

// model has the objects that the admin API reads and writes, by their names. The OpenAPI file and the types of the
// console are two ways to print it.
type model struct {
	t       *testing.T
	src     *source
	objects map[string]*object
}

func newModel(t *testing.T) *model {
	t.Helper()
	return &model{t, readSource(t), map[string]*object{}}
}

// renamed has the types whose name in the OpenAPI file differs from their name in Go.
var renamed = map[string]string{
	// The Go name is that of another type, or says too little without its package.
	"schema.Field": "SchemaField", "schema.Shape": "SchemaShape",
	"api.Topic": "ClusterTopic", "api.Partition": "ClusterPartition", "api.Assignment": "ReplicaAssignment",
	"api.Transaction": "HangingTransaction", "api.OpenTransaction": "OldestTransaction",
	"adminapi.Record": "StoredRecord", "records.givenRecord": "NewRecord", "records.givenHeader": "NewHeader",

	// These names are released, and generated clients have them.
	"api.CorruptionReport": "DamageReport", "api.Degradation": "Sickness", "adminapi.RetriedDeadLetter": "RetriedLetter",
	"api.RollbackCopy": "WayBack", "api.RollbackCopyPartition": "WayBackPartition",
	"api.RecoveryPointRange": "RestorePointRange", "api.RecoveryPoints": "RestorePoints", "adminapi.Caveat": "Doubt",
}

// enum is a set of values, and the fields that have one of them.
type enum struct{ values, fields []string }

// enums has the fields with few values. In the console, the compiler refuses a comparison with any other value.
var enums = map[string]enum{
	"Level": {[]string{api.LevelError, api.LevelWarning, api.LevelNote}, []string{"api.Problem.Level"}},
	"CheckResult": {api.CheckResults, []string{
		"api.MirrorCheck.Result", "api.CheckedStep.Result", "api.CheckedTopic.Result", "api.Finding.Result",
	}},
	"Affected": {
		[]string{adminapi.AffectedYes, adminapi.AffectedNo, adminapi.AffectedUnknown},
		[]string{"adminapi.ClientImpact.Affected"},
	},
	"DiskState": {[]string{api.DiskOK, api.DiskNearlyFull, api.DiskFull}, []string{"api.Disk.State"}},
	"NodeState": {
		[]string{api.NodeUp, api.NodeStarting, api.NodeUnreachable, api.NodeUnknown}, []string{"api.NodeHealth.State"},
	},
	"GroupState": {
		texts(group.Empty, group.PreparingRebalance, group.CompletingRebalance, "Assigning", "Reconciling",
			"NotReady", group.Stable, group.Dead),
		[]string{"adminapi.Group.State", "adminapi.GroupDetail.State"},
	},
	"LagState": {
		[]string{
			api.LagCaughtUp, api.LagBehind, api.LagBeganAtEnd, api.LagNotFetched, api.LagBeyondEnd, api.LagUnsubscribed,
			api.LagUnassigned, api.LagUnknown,
		},
		[]string{"adminapi.Committed.State"},
	},
	"StuckCause": {
		[]string{
			api.CauseRebalance, api.CausePendingOffsets, api.CauseOpenTransaction, api.CauseQuota, api.CauseNoMembers,
			api.CauseRecord,
		},
		[]string{"adminapi.Committed.StuckCause", "adminapi.Stuck.Cause"},
	},
	"RebalanceStep": {
		[]string{api.StepJoin, api.StepAssign, api.StepRevoke, api.StepReturn}, []string{"api.AwaitedMember.Step"},
	},
	"GroupKind": {
		[]string{adminapi.KindClassic, adminapi.KindConsumer, adminapi.KindShare, adminapi.KindStreams},
		[]string{"adminapi.Group.Kind", "adminapi.GroupDetail.Kind", "adminapi.ResetResult.Kind"},
	},
	"TransactionState": {valuesIn(operate.TransactionStates), []string{"adminapi.Transaction.State"}},
	"Outcome": {
		texts(adminapi.OutcomeAborted, adminapi.OutcomeOpen, adminapi.OutcomeUnknown),
		[]string{"adminapi.Record.Transaction", "records.givenRecord.Transaction"},
	},
	"ConfigSource": {valuesIn(operate.ConfigSources), []string{"adminapi.Config.Source"}},
	"Permission":   {[]string{acl.Allow.String(), acl.Deny.String()}, []string{"api.ACL.Permission"}},
	"Pattern":      {[]string{acl.Literal.String(), acl.Prefixed.String()}, []string{"api.ACL.Pattern"}},
	"ACLMode":      {texts("off", metadata.ACLAudit, metadata.ACLOn, "unknown"), []string{"api.Security.ACLMode"}},
	"AdminSecurity": {
		strings.Split(adminSecurities.FindStringSubmatch(config.Reference())[1], "`, `"),
		[]string{"api.Security.AdminSecurity"},
	},
	"MirrorState": {
		[]string{
			api.MirrorStateCopying, api.MirrorStateMirroring, api.MirrorStatePaused, api.MirrorStateStopped,
			api.MirrorStatePromoting, api.MirrorStatePromoted, api.MirrorStateFailedOver,
			api.MirrorStateReverting, api.MirrorStateReverted,
		},
		[]string{"api.MirrorTopic.State"},
	},
}

// adminSecurities finds the values of the setting admin.security in the reference.
var adminSecurities = regexp.MustCompile("(?m)^\\| `admin.security` \\| \\S+ \\| `(.*?)` \\|")

func texts[S ~string](values ...S) []string {
	var out []string
	for _, v := range values {
		out = append(out, string(v))
	}
	return out
}

func valuesIn[K comparable](m map[K]string) []string {
	return slices.Compact(slices.Sorted(maps.Values(m)))
}

// marshalers has the shapes of the types that write their own JSON.
var marshalers = map[string]shape{
	"time.Time":       {kind: "string", format: "date-time"},
	"json.RawMessage": {},
	"param.Offsets":   {kind: "string"},
	"api.Series":      {kind: "array", element: &shape{kind: "number", nullable: true}},
}

// shapeOf returns the shape of a type, and adds the objects in it to the model.
func (m *model) shapeOf(typ types.Type) *shape {
	if pointer, isPointer := typ.(*types.Pointer); isPointer {
		s := m.shapeOf(pointer.Elem())
		s.nullable = true
		return s
	}
	if s, known := marshalers[nameOf(typ)]; known {
		return &s
	}
	for method := range types.NewMethodSet(types.NewPointer(typ)).Methods() {
		if name := method.Obj().Name(); name == "MarshalJSON" || name == "MarshalText" {
			m.t.Fatalf("%s writes its own JSON: add its shape to marshalers", typ)
		}
	}
	switch u := typ.Underlying().(type) {
	case *types.Struct:
		return &shape{name: m.addStruct(nameOf(typ), u)}
	case *types.Map:
		return &shape{kind: "object", element: m.shapeOf(u.Elem()), nullable: true}
	case *types.Slice:
		if types.Identical(u.Elem(), types.Typ[types.Byte]) {
			return &shape{kind: "string", format: "byte", nullable: true}
		}
		return &shape{kind: "array", element: m.shapeOf(u.Elem()), nullable: true}
	case *types.Basic:
		if s, known := basics[u.Kind()]; known {
			return &s
		}
	}
	m.t.Fatalf("the JSON of %s is not known: answer with a declared type", typ)
	return nil
}

var basics = map[types.BasicKind]shape{
	types.String: {kind: "string"}, types.Bool: {kind: "boolean"}, types.Float64: {kind: "number"},
	types.Int16: {kind: "integer", format: "int32"}, types.Int32: {kind: "integer", format: "int32"},
	types.Int: {kind: "integer", format: "int64"}, types.Int64: {kind: "integer", format: "int64"},
	types.Uint64: {kind: "integer", format: "uint64"},
}

// addStruct adds a struct to the model, and returns its name there.
func (m *model) addStruct(goName string, st *types.Struct) string {
	if _, read := m.src.comments[goName]; !read {
		m.t.Fatalf("%s %s is not declared in one of the folders %v", goName, st, folders)
	}
	_, short, _ := strings.Cut(goName, ".")
	name := cmp.Or(renamed[goName], short)
	if m.reserve(name, goName) {
		comment, _ := strings.CutPrefix(m.src.comments[goName], short)
		m.objects[name].fields = m.fieldsOf(goName, st)
		m.objects[name].comment = name + inJSONTerms(comment, st)
	}
	return name
}

// reserve makes an empty object, and reports whether it is new.
func (m *model) reserve(name, goName string) bool {
	old := m.objects[name]
	if _, isEnum := enums[name]; isEnum || (old != nil && old.goName != goName) {
		m.t.Fatalf("%s has the name of another type: add it to renamed", goName)
	}
	if old == nil {
		m.objects[name] = &object{goName: goName}
	}
	return old == nil
}

// fieldsOf returns the fields that encoding/json writes, with those of embedded structs.
func (m *model) fieldsOf(goName string, st *types.Struct) []field {
	var fields []field
	for i := range st.NumFields() {
		v := st.Field(i)
		name, options, _ := strings.Cut(reflect.StructTag(st.Tag(i)).Get("json"), ",")
		switch {
		case v.Embedded() && name == "":
			_, isPointer := v.Type().(*types.Pointer)
			for _, f := range m.fieldsOf(nameOf(v.Type()), embedded(v)) {
				f.optional = f.optional || isPointer
				fields = append(fields, f)
			}
		case v.Exported() && name != "-":
			f := field{name: cmp.Or(name, v.Name()), shape: m.shapeOf(v.Type())}
			_, isStruct := v.Type().Underlying().(*types.Struct)
			f.optional = options == "omitzero" || (options == "omitempty" && !isStruct)
			f.shape.nullable = f.shape.nullable && !f.optional // nil is left out
			if isPartialList(st) {
				f.shape.nullable = false
			}
			f.comment = inJSONTerms(m.src.comments[goName+"."+v.Name()], st)
			for enumName, e := range enums {
				if slices.Contains(e.fields, goName+"."+v.Name()) {
					f.shape = &shape{name: enumName}
				}
			}
			fields = append(fields, f)
		}
	}
	return fields
}

func isPartialList(st *types.Struct) bool {
	isPartial := func(v *types.Var) bool { return nameOf(v.Type()) == "adminapi.Partial" }
	return slices.ContainsFunc(slices.Collect(st.Fields()), isPartial)
}

func embedded(v *types.Var) *types.Struct {
	if pointer, isPointer := v.Type().(*types.Pointer); isPointer {
		return pointer.Elem().Underlying().(*types.Struct)
	}
	return v.Type().Underlying().(*types.Struct)
}

// goWord matches a word that may be the name of a field. A word after "a", "an" or "the" is a type or plain English.
var goWord = regexp.MustCompile(`(\b([aA]n?|[tT]he|without|with) )?\b[A-Z]\w+`)

// inJSONTerms returns a comment of a struct as a sentence for readers who see only the JSON.
func inJSONTerms(comment string, st *types.Struct) string {
	names := map[string]string{}
	for i := range st.NumFields() {
		if name, _, _ := strings.Cut(reflect.StructTag(st.Tag(i)).Get("json"), ","); name != "" && name != "-" {
			names[st.Field(i).Name()] = "`" + name + "`"
		}
	}
	comment = goWord.ReplaceAllStringFunc(comment, func(word string) string { return cmp.Or(names[word], word) })
	return strings.ReplaceAll(comment, " nil", " absent")
}

// nameOf returns a name such as api.Disk for a declared type or a pointer to it, and "" for other types.
func nameOf(typ types.Type) string {
	if pointer, isPointer := typ.(*types.Pointer); isPointer {
		typ = pointer.Elem()
	}
	declared, isDeclared := typ.(interface{ Obj() *types.TypeName })
	if !isDeclared || declared.Obj().Pkg() == nil {
		return ""
	}
	return declared.Obj().Pkg().Name() + "." + declared.Obj().Name()
}
