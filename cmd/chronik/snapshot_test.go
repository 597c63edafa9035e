package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestTerminalShowsTheNewestSnapshots(t *testing.T) {
	var rows []listedSnapshot
	for group := range uint64(2) {
		rows = append(rows, listedSnapshot{Where: "node 1", RaftGroupID: group, Index: 1})
		for older := range 2 + 3*group {
			rows = append(rows, listedSnapshot{Where: "object store", RaftGroupID: group, Index: 9 - older})
		}
	}
	var note, shown strings.Builder
	for _, r := range newestOf(rows, &note) {
		fmt.Fprint(&shown, r.Index)
	}
	if shown.String() != "1981987" || !strings.Contains(note.String(), "2 older") {
		t.Errorf("shown are %s, and the note is %q", &shown, &note)
	}
}
