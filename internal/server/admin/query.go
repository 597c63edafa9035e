package admin

import (
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/param"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
	"chronik/internal/client/search"
)

// Limits of the parameters of a search.
const (
	maxCutBytes = 1_000_000
	// maxWholeBytes replaces maxCutBytes for a single record.
	maxWholeBytes = 64 << 20
)

func searchOf(r adminapi.SearchRecords, now time.Time) (*records.Query, error) {
	cut := adminapi.Param{Name: "max_bytes", Max: maxCutBytes}
	if *r.Limit == 1 {
		cut.Max = maxWholeBytes
	}
	maxBytes, cutErr := cut.ParseNumber(r.MaxBytes.String())
	filter, filterErr := filterOf(r)
	err := errors.Join(cutErr, filterErr)
	s := &records.Query{
		Topic: r.Topic, Partition: *r.Partition, From: param.Position{Name: "latest"}, Limit: *r.Limit,
		MaxBytes: int(maxBytes), Live: r.Live, Filter: filter,
	}
	if s.Live && r.From != "" {
		return nil, invalidf("live and from exclude each other")
	}
	if s.Filter != nil {
		s.From.Name = "earliest"
	}
	if err == nil && r.From != "" {
		s.From, err = positionOf(r.From, now)
	}
	if err == nil {
		err = setOrder(s, r, now)
	}
	if err == nil && r.Next != "" {
		s.Next, err = param.ParseOffsets(r.Next)
	}
	return s, err
}

// setOrder reads the parameters that give the direction of a search.
func setOrder(s *records.Query, r adminapi.SearchRecords, now time.Time) error {
	order := r.Order
	s.Newest = order == "newest"
	switch {
	case order != "" && order != "oldest" && !s.Newest:
		return invalidf("order=%q: want newest or oldest", order)
	case order != "" && s.Live:
		return invalidf("live and order exclude each other")
	case order == "oldest" && s.From.Name == "latest" && r.From != "":
		return invalidf("order=oldest and from=latest exclude each other")
	case order != "" && s.From.Name == "latest":
		s.From.Name = "earliest"
	}
	if r.Before == "" {
		return nil
	}
	if !s.Newest {
		return invalidf("before needs order=newest")
	}
	before, err := positionOf(r.Before, now)
	s.Before = &before
	return err
}

// tableOf returns the columns in which a search returns its records. It is nil if the search needs no cells.
func tableOf(r adminapi.SearchRecords) (*search.Table, error) {
	switch {
	case r.Export != "" && r.Export != "csv" && r.Export != "jsonl":
		return nil, invalidf("export=%q: want csv or jsonl", r.Export)
	case r.Export == "csv" || (r.Export == "" && len(r.Columns) > 0):
		return search.NewTable(r.Columns)
	}
	return nil, nil
}

// filterOf reads the conditions of a search. It returns nil if there is none.
func filterOf(r adminapi.SearchRecords) (*search.Filter, error) {
	c := search.Conditions{Contains: r.Contains, Regex: r.Regex, Fields: r.Fields, Headers: r.Headers, Where: r.Where}
	switch {
	case r.Key != nil && r.KeyBase64 != nil:
		return nil, invalidf("key and key_base64 exclude each other")
	case r.Key != nil:
		c.Key = []byte(*r.Key)
	case r.KeyBase64 != nil:
		key, err := base64.StdEncoding.DecodeString(*r.KeyBase64)
		if err != nil {
			return nil, invalidf("key_base64: %v", err)
		}
		c.Key, c.ExactKey = key, true
	}
	return search.ParseConditions(c)
}

func positionOf(text string, now time.Time) (param.Position, error) {
	p, err := param.ParsePosition(text, now, nil)
	if err != nil {
		err = fmt.Errorf("position %w", err)
	}
	return p, err
}
