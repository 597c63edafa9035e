//go:build long

package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/test/harness"
)

// TestNewestFirstWaitsForLeader searches right after the death of the leader.
func TestNewestFirstWaitsForLeader(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	c.CreateTopic("t", 1)
	testkit.Must(c.CLIInput("a\nb\nc\n", "produce", "t"))
	leader, _, err := c.Leader("t-0")
	testkit.NoErr(t, err)
	c.Kill(leader)
	if out := c.Must("consume", "t", "--newest-first"); !strings.HasSuffix(out, "c\nb\na\n") {
		t.Errorf("the command prints %q", out)
	}
}

// searchExamples runs the commands of docs/search.md, and each search of its table. admin is the address of a node.
func searchExamples(t *testing.T, term *terminal, admin string) {
	page := string(testkit.Must(os.ReadFile(filepath.Join("..", "..", "docs", "search.md"))))
	page = strings.ReplaceAll(page, "127.0.0.1:9292", admin)
	blocks := regexp.MustCompile("(?ms)^```sh\n(.*?)^```\n\n```text\n(.*?)^```$").FindAllStringSubmatch(page, -1)
	rows := regexp.MustCompile("(?m)^\\| `(.*?)` \\| (c-.*?) \\|").FindAllStringSubmatch(page, -1)
	if len(blocks) != strings.Count(page, "```sh") || len(rows) < 10 {
		t.Fatalf("the test finds %d blocks of commands and %d searches", len(blocks), len(rows))
	}
	for _, block := range blocks {
		if strings.Contains(block[1], "--csv") {
			block[2] = strings.ReplaceAll(block[2], "\n", "\r\n")
		}
		term.run(block[1], 0, strings.Split(block[2], "…")...)
	}
	for _, row := range rows {
		term.run("echo found $(chronik consume sales --newest-first --format %k --where '"+row[1]+"').", 0,
			"found "+row[2]+".")
	}
	const forwards = "chronik consume sales --from-beginning --exit-at-end "
	term.run(forwards+"--where 'total >'", 2, "position 8", "Example: ")
	term.run(forwards+"--where 'stauts = PAID or total = 12' --csv --column name --column title", 0,
		"Ada Lovelace,\r\n", `No record has the field "stauts"`, "No record has a value for the column title")
}
