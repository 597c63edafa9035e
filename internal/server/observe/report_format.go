package observe

import (
	"encoding/binary"
	"encoding/json"
	"errors"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/replicastate"
	"chronik/internal/server/health"
)

// The format of a report is described in docs/internals/formats/report.md.
const reportVersion = 1

// The smallest sizes of the elements of a report.
const (
	rowBytes       = 4
	leaderBytes    = 10
	followerBytes  = 5
	shortfallBytes = 5
	voterBytes     = 5
)

var errReport = errors.New("malformed report")

// reportWriter writes a report. A value that repeats is written once, and later as its number.
type reportWriter struct {
	b          []byte
	conditions map[*health.Condition]uint64
	words      map[string]uint64
}

func (w *reportWriter) numbers(all ...uint64) {
	for _, n := range all {
		w.b = binary.AppendUvarint(w.b, n)
	}
}

func (w *reportWriter) text(s string) {
	w.numbers(uint64(len(s)))
	w.b = append(w.b, s...)
}

// refer writes the number of a value. It reports whether the value is new, and so must follow.
func refer[T comparable](w *reportWriter, known map[T]uint64, value T) bool {
	n, ok := known[value]
	if !ok {
		n = uint64(len(known))
		known[value] = n
	}
	w.numbers(n)
	return !ok
}

func (w *reportWriter) repeated(words ...string) {
	for _, s := range words {
		if refer(w, w.words, s) {
			w.text(s)
		}
	}
}

// codesOf numbers the conditions as refer does. Their codes travel in the head, where older nodes ignore them.
func codesOf(rows []health.Row) map[int][]string {
	codes, seen := map[int][]string{}, map[*health.Condition]bool{}
	for _, row := range rows {
		if !seen[row.Condition] && row.Causes != 0 {
			codes[len(seen)] = row.Causes.Codes()
		}
		seen[row.Condition] = true
	}
	return codes
}

func (r *report) encode() ([]byte, error) {
	head := *r
	head.State.Replicas.WithoutQuorum = nil
	head.Codes = codesOf(r.figures.Rows)
	text, err := json.Marshal(head)
	if err != nil {
		return nil, err
	}
	w := &reportWriter{conditions: map[*health.Condition]uint64{}, words: map[string]uint64{}}
	w.b = append(make([]byte, 0, len(text)+24*len(r.figures.Rows)), reportVersion)
	w.text(string(text))
	w.numbers(uint64(len(r.figures.Rows)))
	for _, row := range r.figures.Rows {
		if refer(w, w.conditions, row.Condition) {
			w.repeated(row.Role, row.State, row.Reason)
		}
		w.numbers(row.ReplicaID, row.AppliedIndex, uint64(row.SizeBytes))
	}
	w.numbers(uint64(len(r.figures.Leaders)))
	for _, l := range r.figures.Leaders {
		w.text(l.RaftGroup)
		w.b = codec.AppendFlag(w.b, l.Internal)
		w.numbers(l.Term, l.LastIndex, uint64(l.Start), uint64(l.End), uint64(l.Stable), uint64(l.SizeBytes),
			uint64(l.RemoteBytes), uint64(len(l.Followers)))
		for _, f := range l.Followers {
			w.numbers(f.ReplicaID, f.MatchIndex, f.LagEntries, uint64(f.LagBytes))
			w.b = codec.AppendFlag(w.b, f.Late)
		}
	}
	w.numbers(uint64(len(r.State.Replicas.WithoutQuorum)))
	for _, f := range r.State.Replicas.WithoutQuorum {
		w.text(f.RaftGroup)
		w.b = codec.AppendFlag(w.b, f.Lost)
		w.numbers(uint64(f.Voters), uint64(f.Present), uint64(len(f.Missing)))
		for _, m := range f.Missing {
			w.numbers(m.ReplicaID, uint64(m.Node))
			w.repeated(m.State, m.DirectoryID, m.CurrentDirectoryID)
		}
	}
	return w.b, nil
}

type reportReader struct {
	codec.Reader
	conditions []*health.Condition
	words      []string
}

func decodeReport(b []byte) (*report, error) {
	r := &reportReader{Reader: codec.NewReader(b, errReport)}
	r.Version(reportVersion)
	head := r.BytesUvarint(len(b), "head")
	out := &report{figures: &health.Figures{
		Rows: readList(r, rowBytes, "rows", r.row), Leaders: readList(r, leaderBytes, "leaders", r.leader),
	}}
	shortfalls := readList(r, shortfallBytes, "groups without a majority", r.shortfall)
	if err := r.End(); err != nil {
		return nil, err
	}
	if err := codec.UnmarshalJSON(head, out); err != nil {
		return nil, err
	}
	out.State.Replicas.WithoutQuorum = shortfalls
	for i, c := range r.conditions {
		c.Causes = replicastate.ReportedCauses(c.Reason, out.Codes[i])
	}
	out.Codes = nil
	return out, nil
}

func readList[T any](r *reportReader, minBytes int, field string, read func() T) []T {
	n := r.CountUvarint(minBytes, field)
	if n == 0 {
		return nil
	}
	list := make([]T, n)
	for i := 0; i < n && !r.Failed(); i++ {
		list[i] = read()
	}
	return list
}

// resolve reads what refer has written.
func resolve[T any](r *reportReader, known *[]T, read func() T) (value T) {
	at := r.Offset()
	n := r.Uvarint("number of a value")
	switch {
	case n > uint64(len(*known)):
		r.Fail(at, "value %d of %d", n, len(*known))
		return value
	case n == uint64(len(*known)):
		*known = append(*known, read())
	}
	return (*known)[n]
}

func (r *reportReader) text() string              { return string(r.BytesUvarint(r.Len(), "text")) }
func (r *reportReader) word() string              { return resolve(r, &r.words, r.text) }
func (r *reportReader) signed(field string) int64 { return int64(r.Uvarint(field)) }

func (r *reportReader) condition() *health.Condition {
	return &health.Condition{Role: r.word(), State: r.word(), Reason: r.word()}
}

func (r *reportReader) row() health.Row {
	return health.Row{
		Condition: resolve(r, &r.conditions, r.condition), ReplicaID: r.Uvarint("replica"),
		AppliedIndex: r.Uvarint("applied index"), SizeBytes: r.signed("size"),
	}
}

func (r *reportReader) leader() health.Leader {
	return health.Leader{
		RaftGroup: r.text(), Internal: r.Flag("internal"), Term: r.Uvarint("term"), LastIndex: r.Uvarint("last index"),
		Start: r.signed("start"), End: r.signed("end"), Stable: r.signed("stable offset"), SizeBytes: r.signed("size"),
		RemoteBytes: r.signed("remote bytes"), Followers: readList(r, followerBytes, "followers", r.follower),
	}
}

func (r *reportReader) follower() health.Follower {
	return health.Follower{ReplicaID: r.Uvarint("replica"), Progress: api.Progress{
		MatchIndex: r.Uvarint("match"), LagEntries: r.Uvarint("lag"), LagBytes: r.signed("bytes"), Late: r.Flag("late"),
	}}
}

func (r *reportReader) shortfall() api.MissingQuorum {
	return api.MissingQuorum{
		RaftGroup: r.text(), Lost: r.Flag("lost"), Voters: int(r.Uvarint("voters")), Present: int(r.Uvarint("present")),
		Missing: readList(r, voterBytes, "missing voters", r.voter),
	}
}

func (r *reportReader) voter() api.MissingVoter {
	return api.MissingVoter{
		ReplicaID: r.Uvarint("replica"), Node: int32(r.Uvarint("node")), State: r.word(), DirectoryID: r.word(),
		CurrentDirectoryID: r.word(),
	}
}
