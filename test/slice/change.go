package main

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// CI has only the history, which does not say what landed last. So the base is inferred from the times of the commits.
// These invariants hold:
//
//   - The change has at least the commits of the last changeSpan, and may have some that have landed.
//   - After a series of more than repairCommits commits, repairs keep the base and the lot, however late they come. A
//     repair has at most repairCommits commits after a pause, and all repairs together have fewer than anchorStride.
//   - The change has at most the commits of changeSpan, and anchorStride more.
const (
	// changeSpan is longer than the time in which the commits of one change are made.
	changeSpan = 4 * time.Hour
	// ciPause is shorter than a run of CI, so a repair follows a longer pause.
	ciPause       = 10 * time.Minute
	repairCommits = 5
	anchorStride  = 20
)

// change has the differences between the base and the working tree.
type change struct {
	base    string
	origin  string // says how the base was found
	commits int
	files   []string
	// retests has the names of tests, and the commands, from the trailers CI-Retest of the commits.
	retests []string
}

type commit struct {
	hash string
	time time.Time
}

// findChange reads the change from git. A base that is not empty overrides the trailer CI-Base and the inferred base.
func findChange(base string) (change, error) {
	c := change{base: base, origin: "from BASE"}
	if base == "" {
		history, err := readHistory()
		if err != nil {
			return c, err
		}
		c.base, c.origin = inferBase(history).hash, "inferred from the times of the commits"

		named, err := trailers("CI-Base", c.base)
		if err != nil {
			return c, err
		}
		if len(named) > 0 {
			c.base, c.origin = named[0], "from the trailer CI-Base"
		}
	}

	hash, err := git("rev-parse", "--verify", "--end-of-options", c.base+"^{commit}")
	if err != nil {
		return c, fmt.Errorf("the base %q, %s, is no commit: %w", c.base, c.origin, err)
	}
	c.base = strings.TrimSpace(hash)
	commits, err := git("rev-list", c.base+"..HEAD")
	if err != nil {
		return c, err
	}
	c.commits = len(strings.Fields(commits))

	if c.files, err = changedFiles(c.base); err != nil {
		return c, err
	}
	c.retests, err = trailers("CI-Retest", c.base)
	return c, err
}

// readHistory returns the first parents of HEAD, the oldest first.
func readHistory() ([]commit, error) {
	log, err := git("log", "--first-parent", "--reverse", "--format=%H %ct")
	if err != nil {
		return nil, err
	}
	var history []commit
	for line := range strings.Lines(log) {
		hash, field, _ := strings.Cut(strings.TrimSpace(line), " ")
		seconds, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("git log prints %q: %w", line, err)
		}
		history = append(history, commit{hash, time.Unix(seconds, 0)})
	}
	return history, nil
}

// inferBase returns the last commit that is changeSpan older than the anchor, or else the first one.
func inferBase(history []commit) commit {
	// The anchor is the end of the last series that is too long for a repair.
	anchor, series := 0, 0
	for i, c := range history {
		if i > 0 && c.time.Sub(history[i-1].time) >= ciPause {
			series = 0
		}
		if series++; series > repairCommits {
			anchor = i
		}
	}

	// Small changes look like repairs. The anchor follows them in strides, so that the change stays bounded.
	anchor += (len(history) - 1 - anchor) / anchorStride * anchorStride

	base := anchor
	for base > 0 && history[anchor].time.Sub(history[base].time) < changeSpan {
		base--
	}
	return history[base]
}

// changedFiles includes the edits that are not committed, and new Go files. A moved file has both of its paths.
func changedFiles(base string) ([]string, error) {
	known, err := git("diff", "--name-only", "--no-renames", "-z", base, "--")
	if err != nil {
		return nil, err
	}
	added, err := git("ls-files", "--others", "--exclude-standard", "-z", "*.go")
	return strings.FieldsFunc(known+added, func(r rune) bool { return r == 0 }), err
}

// trailers returns the values of the lines "KEY: VALUE" in the messages after base, the newest first.
func trailers(key, base string) ([]string, error) {
	messages, err := git("log", "--format=%B", base+"..HEAD")
	var values []string
	for _, match := range regexp.MustCompile(`(?m)^`+key+`: *(\S.*?) *$`).FindAllStringSubmatch(messages, -1) {
		values = appendNew(values, match[1])
	}
	return values, err
}

// lot returns the number of the slice that the base draws.
func (c change) lot() int { return hashOf(c.base)%count + 1 }

func git(args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(context.Background(), "git", args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}
