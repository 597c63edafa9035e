//go:build long

package cli

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestNewestFirstWaitsForLeader kills the only replica between two pages of a search, and starts it after the warning.
func TestNewestFirstWaitsForLeader(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	c.Must("topic", "create", "t", "--partitions", "1", "--replication-factor", "1")
	var lines []string
	for i := range 1200 { // a page does not fit into the pipe, so the command waits for its reader
		lines = append(lines, fmt.Sprintf("%01000d\n", i))
	}
	testkit.Must(c.CLIInput(strings.Join(lines, ""), "produce", "t"))
	leader, _, err := c.Leader("t-0")
	testkit.NoErr(t, err)
	cmd := exec.CommandContext(t.Context(), c.Exe, "consume", "t", "--newest-first",
		"--bootstrap", c.Node(leader%3+1).Kafka)
	out, errs := bufio.NewReader(testkit.Must(cmd.StdoutPipe())), bufio.NewReader(testkit.Must(cmd.StderrPipe()))
	testkit.NoErr(t, cmd.Start())
	testkit.Must(out.Peek(1))
	c.Kill(leader)
	printed := make(chan []byte, 1)
	go func() { printed <- testkit.Must(io.ReadAll(out)) }()
	warning, _ := errs.ReadString('\n') // without a line, the check below fails
	c.Restart(leader)
	got, rest := string(<-printed), testkit.Must(io.ReadAll(errs))
	err = cmd.Wait()
	slices.Reverse(lines)
	if err != nil || got != strings.Join(lines, "") {
		t.Errorf("%v: the command prints %d lines, and %s%s", err, strings.Count(got, "\n"), warning, rest)
	}
	golden(t, "warning", warning, testkit.MaskPattern(`(t-0[^:]*): .*`, "$1: <cause>"))
}

// searchExamples runs the commands of the guide to records and of its reference page, and each search of the table
// there. admin is the address of a node.
func searchExamples(t *testing.T, term *terminal, admin string) {
	guide := string(testkit.Must(os.ReadFile(filepath.Join("..", "..", "..", "docs", "develop", "records.md"))))
	reference := string(testkit.Must(os.ReadFile(filepath.Join("..", "..", "..", "docs", "reference", "record-formats.md"))))
	guide, _, _ = strings.Cut(guide, "\n## Skip a record") // that section needs a stuck consumer
	pages := strings.ReplaceAll(guide+reference, "127.0.0.1:9292", admin)
	steps := pageSteps(pages)
	rows := regexp.MustCompile("(?m)^\\| `(.*?)` \\| (c-.*?) \\|").FindAllStringSubmatch(reference, -1)
	if len(steps) != strings.Count(pages, "```sh") || len(rows) < 10 {
		t.Fatalf("the test finds %d blocks of commands and %d searches", len(steps), len(rows))
	}
	term.followSteps(steps)
	for _, row := range rows {
		term.run("echo found $(chronik consume sales --newest-first --format %k --where '"+row[1]+"').", 0,
			"found "+row[2]+".")
	}
	const forwards = "chronik consume sales --from-beginning --exit-at-end "
	term.says(forwards+"--where 'total >'", 2)
	out := term.run(forwards+"--where 'stauts = PAID or total = 12' --csv --column name --column title", 0,
		"Ada Lovelace,\r\n")
	golden(t, "unknown fields", linesOf(t, out, "^chronik: "))
}
