package admin

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/param"
	"chronik/internal/client/operate"
	"chronik/internal/client/records"
	"chronik/internal/client/search"
)

// Limits of the parameters of a search.
const (
	maxRecords  = 500
	maxCutBytes = 1_000_000
	// maxWholeBytes replaces maxCutBytes for a single record.
	maxWholeBytes = 64 << 20
)

// searchOf reads the parameters of GET /v1/topics/T/records.
func searchOf(r *http.Request, now time.Time) (*records.Query, error) {
	v := r.URL.Query()
	s := &records.Query{Topic: r.PathValue("topic"), From: param.Position{Name: "latest"}}
	partition, err1 := intParam(r, "partition", -1, 0, maxInt32)
	limit, err2 := intParam(r, "limit", 50, 1, maxRecords)
	highest := int64(maxCutBytes)
	if limit == 1 {
		highest = maxWholeBytes
	}
	most, err3 := intParam(r, "max_bytes", 1000, 0, highest)
	var err4, err5 error
	s.Live, err4 = boolParam(r, "live")
	s.Filter, err5 = filterOf(v)
	err := errors.Join(err1, err2, err3, err4, err5)
	s.Partition, s.Limit, s.MaxBytes = int32(partition), int(limit), int(most)
	if s.Live && v.Get("from") != "" {
		return nil, wrong("live and from exclude each other")
	}
	if s.Filter != nil {
		s.From.Name = "earliest"
	}
	if err == nil && v.Get("from") != "" {
		s.From, err = positionOf(v.Get("from"), now)
	}
	if err == nil {
		err = setOrder(s, v, now)
	}
	if err == nil && v.Get("next") != "" {
		s.Next, err = param.ParseOffsets(v.Get("next"))
	}
	return s, err
}

// setOrder reads the parameters that give the direction of a search.
func setOrder(s *records.Query, v url.Values, now time.Time) error {
	order := v.Get("order")
	s.Newest = order == "newest"
	switch {
	case order != "" && order != "oldest" && !s.Newest:
		return wrong("order=%q: want newest or oldest", order)
	case order != "" && s.Live:
		return wrong("live and order exclude each other")
	case order == "oldest" && s.From.Name == "latest" && v.Get("from") != "":
		return wrong("order=oldest and from=latest exclude each other")
	case order != "" && s.From.Name == "latest":
		s.From.Name = "earliest"
	}
	if v.Get("before") == "" {
		return nil
	}
	if !s.Newest {
		return wrong("before needs order=newest")
	}
	before, err := positionOf(v.Get("before"), now)
	s.Before = &before
	return err
}

// exportOf reads the form in which a search returns its records. table is nil if it needs no cells.
func exportOf(v url.Values) (export bool, table *search.Table, err error) {
	format, columns := v.Get("export"), v["column"]
	switch {
	case format != "" && format != "csv" && format != "jsonl":
		err = wrong("export=%q: want csv or jsonl", format)
	case format == "csv" || format == "" && len(columns) > 0:
		table, err = search.NewTable(columns)
	}
	return format != "", table, err
}

// filterOf reads the conditions of a search. It returns nil if there is none.
func filterOf(v url.Values) (*search.Filter, error) {
	c := search.Conditions{
		Contains: v.Get("contains"), Regex: v.Get("regex"), Fields: v["field"], Headers: v["header"],
		Where: v.Get("where"),
	}
	switch {
	case v.Has("key") && v.Has("key_base64"):
		return nil, wrong("key and key_base64 exclude each other")
	case v.Has("key"):
		c.Key = []byte(v.Get("key"))
	case v.Has("key_base64"):
		key, err := base64.StdEncoding.DecodeString(v.Get("key_base64"))
		if err != nil {
			return nil, wrong("key_base64: %v", err)
		}
		c.Key, c.ExactKey = key, true
	}
	return search.ParseConditions(c)
}

func positionOf(text string, now time.Time) (param.Position, error) {
	p, err := param.ParsePosition(text, now)
	if err != nil {
		err = fmt.Errorf("position %w", err)
	}
	return p, err
}

// resetOf reads the parameters that both routes for resets have.
func resetOf(r *http.Request, now time.Time) (*operate.Reset, error) {
	v := r.URL.Query()
	out := &operate.Reset{Group: v.Get("group")}
	if !v.Has("group") || (v.Get("to") == "") == (v.Get("shift_by") == "") {
		return nil, wrong("group is needed, and either to or shift_by")
	}
	var err1, err2 error
	out.DryRun, err1 = boolParam(r, "dry_run")
	if v.Get("to") != "" {
		out.To, err2 = positionOf(v.Get("to"), now)
	} else {
		out.Shift = new(int64)
		*out.Shift, err2 = intParam(r, "shift_by", 0, -maxInt64, maxInt64)
	}
	return out, errors.Join(err1, err2)
}

// partitionsOf reads the topic and the partitions of POST /v1/groups/reset.
func partitionsOf(r *http.Request, into *operate.Reset) error {
	if into.Topic = r.URL.Query().Get("topic"); into.Topic == "" {
		return wrong("topic is needed")
	}
	text := r.URL.Query().Get("partitions")
	if text == "" {
		return nil
	}
	for one := range strings.SplitSeq(text, ",") {
		n, err := strconv.ParseUint(one, 10, 31)
		if err != nil {
			return wrong("partitions=%q: want numbers such as 0,3", text)
		}
		into.Partitions = append(into.Partitions, int32(n))
	}
	return nil
}

// changesOf reads the settings to change in POST /v1/topics/T/settings and /v1/groups/settings.
func changesOf(r *http.Request) ([]kadm.AlterConfig, error) {
	var changes []kadm.AlterConfig
	v := r.URL.Query()
	for _, text := range v["config"] {
		one, err := param.ParseConfigs([]string{text})
		if err != nil {
			return nil, wrong("config=%q: want a setting and its value, such as retention.ms=604800000", text)
		}
		for name, value := range one {
			changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: value})
		}
	}
	for _, name := range v["delete_config"] {
		changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name})
	}
	if len(changes) == 0 {
		return nil, wrong("config or delete_config is needed")
	}
	return changes, nil
}

// abortOf reads the parameters of POST /v1/transactions/abort.
func abortOf(r *http.Request) (id string, since time.Time, err error) {
	id = r.URL.Query().Get("transactional_id")
	if id == "" {
		return "", since, wrong("transactional_id is needed")
	}
	text := r.URL.Query().Get("since")
	if text == "" {
		return id, since, nil
	}
	since, err = time.Parse(time.RFC3339, text)
	if err != nil {
		return "", since, wrong("since=%q: want the time at which the transaction began, such as "+
			"2026-12-24T18:00:00Z", text)
	}
	return id, since, nil
}
