package main

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	// count is the number of slices. A nightly test is in one of them, and so is a test under the race detector.
	count = 16
	// longTurns says that a long test or a command is in each eighth slice.
	longTurns = 8
	// simTurns divides the simSeeds of 'make sim WHAT=ci'.
	simTurns = 4
	simSeeds = 80
	// raceBatch is how many neighbouring tests share a turn under the race detector, so that few packages are linked.
	raceBatch = 40
)

// steps are the parts of a slice. .ci/run has a step for each.
var steps = []string{"sim", "long", "processes", "commands", "nightly", "race"}

// goTest has the command of each step that runs Go tests. Real processes mostly wait, so three packages run at a time.
var goTest = map[string]string{
	"long":      "CHRONIK_TEST_LONG=1 go test -v",
	"processes": "CHRONIK_TEST_LONG=1 go test -v -tags long -p 3",
	"nightly":   "CHRONIK_TEST_NIGHTLY=untimed go test -v -tags long -p 1",
	"race":      "go test -race -parallel $(getconf _NPROCESSORS_ONLN)",
}

// core matches the slow tests that are in each slice: upgrades, the check that a power cut meets each durable step, and
// the commands with their references.
var core = regexp.MustCompile(`^(test/cluster/upgrade .*|test/crash TestLongEvery.*|test/cli TestCommands)$`)

// heldUpgrade needs two minutes, so it takes turns although it is an upgrade.
const heldUpgrade = "TestHeldUpgrade"

const (
	mainClients = "make compat ARGS='java confluent-kafka go'"
	allClients  = "make compat"
)

// turnCommands take turns like the long tests. Each needs one or two minutes at most.
var turnCommands = []string{
	allClients,
	"make examples",
	"make compat WHAT=migrating",
	"make systems WHAT=portable",
	"make systems WHAT=build",
}

// slice is a choice among the slow tests.
type slice struct {
	name   string // the value of SLICE that chooses it
	number int    // from 1 to count
}

// choose returns the slice for a value of SLICE.
func choose(name string) (slice, error) {
	switch name {
	case "all":
		return slice{name: name}, nil
	case "", "long":
		hash, err := hashSources()
		number := int(hash%count) + 1
		if name == "" {
			name = strconv.Itoa(number)
		}
		return slice{name, number}, err
	}
	number, err := strconv.Atoi(name)
	if err != nil || number < 1 || number > count {
		return slice{}, fmt.Errorf("SLICE is %q, but must be a number from 1 to %d, long or all", name, count)
	}
	return slice{name, number}, nil
}

func (s slice) String() string {
	switch s.name {
	case "all":
		return fmt.Sprintf("1 to %d", count)
	case "long":
		return fmt.Sprintf("%d of %d, with all long tests", s.number, count)
	}
	return fmt.Sprintf("%d of %d", s.number, count)
}

func (s slice) hasAllLong() bool { return s.name == "long" || s.name == "all" }

// has reports whether the test or command with the index i in a step is in the slice.
func (s slice) has(step string, i int) bool {
	switch step {
	case "race":
		return s.name == "all" || i/raceBatch%count == s.number-1
	case "nightly":
		return s.name == "all" || i%count == s.number-1
	}
	return s.hasAllLong() || i%longTurns == (s.number-1)%longTurns
}

var longName = regexp.MustCompile(`^TestLong[A-Z]`)

// step returns the step that runs a test, or "". The quick tests are in the step of the race detector.
func (t test) step() string {
	switch {
	case t.tag == "other" || isException(t):
		return ""
	case strings.HasPrefix(t.name, "TestNightly"):
		return "nightly"
	case t.tag == "long":
		return "processes"
	case longName.MatchString(t.name):
		return "long"
	case t.tag == "race" || t.goroutines && strings.HasPrefix(t.dir, "internal/"):
		return "race"
	}
	return ""
}

// pick returns the slice's tests of a step, with those of the core first, because they take longest.
func (s slice) pick(step string, tests []test) []test {
	var always, now []test
	indexes := map[string]int{}
	for _, t := range tests {
		if t.step() != step {
			continue
		}
		if step != "nightly" && core.MatchString(t.String()) && t.name != heldUpgrade {
			always = append(always, t)
			continue
		}
		// -run takes a name for all packages. So slow tests of the same name share a turn, or they would run in several.
		key := t.name
		if step == "race" {
			key = t.String()
		}
		if _, ok := indexes[key]; !ok {
			indexes[key] = len(indexes)
		}
		if s.has(step, indexes[key]) {
			now = append(now, t)
		}
	}
	return append(always, now...)
}

// commands returns the lines of the shell that run a step.
func (s slice) commands(step string, tests []test) []string {
	switch step {
	case "sim":
		return []string{s.simulation()}
	case "commands":
		return s.otherCommands()
	}
	var commands []string
	// Linux limits the length of an argument to 128 KiB.
	for some := range slices.Chunk(s.pick(step, tests), 1000) {
		var names, dirs []string
		for _, t := range some {
			names = appendNew(names, t.name)
			dirs = appendNew(dirs, "./"+t.dir)
		}
		commands = append(commands, fmt.Sprintf("%s -count=1 -vet=off -timeout 30m %s -run '^(%s)$'",
			goTest[step], strings.Join(dirs, " "), strings.Join(names, "|")))
	}
	return commands
}

func (s slice) simulation() string {
	if s.hasAllLong() {
		return "make sim WHAT=ci"
	}
	const n = simSeeds / simTurns
	return fmt.Sprintf("make sim STEPS=150 N=%d ARGS='-from %d'", n, (s.number-1)%simTurns*n+1)
}

func (s slice) otherCommands() []string {
	var commands []string
	for i, command := range turnCommands {
		if s.has("commands", i) {
			commands = append(commands, command)
		}
	}
	if !slices.Contains(commands, allClients) {
		commands = append(commands, mainClients)
	}
	return commands
}

func appendNew(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}
