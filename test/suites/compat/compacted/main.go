//go:build long

// Command compact writes a topic of which compaction removes most records, waits until they are removed, and prints
// those that remain: offset, key and value, separated by tabs, without a value for tombstones. The clients of
// test/suites/compat compare their records with these lines.
//
//	go run -tags long ./test/suites/compat/compacted BOOTSTRAP TOPIC [SETTING=VALUE...]
//
// The tests of this package do the same with the Go clients.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "compact:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) < 2 {
		return fmt.Errorf("want BOOTSTRAP and TOPIC, got %d arguments", len(args))
	}
	more := map[string]string{}
	for _, setting := range args[2:] {
		name, value, _ := strings.Cut(setting, "=")
		more[name] = value
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	seeds := kgo.SeedBrokers(strings.Split(args[0], ",")...)
	left, err := writeCompacted(ctx, args[1], more, seeds)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(os.Stdout)
	for _, r := range left {
		fmt.Fprintln(w, r)
	}
	return w.Flush()
}
