// Command chronik is a Kafka-compatible streaming broker, with commands to run a local cluster and to administer
// clusters. The commands are in internal/cli.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	_ "time/tzdata" // the image has no time zones, and TZ decides what a time such as --at 14:45 means

	"chronik/docs"
	"chronik/internal/cli"
	"chronik/internal/server/console"
	"chronik/internal/server/console/manual"
)

func main() {
	console.Manual = manual.Handler(docs.Files)

	// A write to a closed pipe returns an error instead, so that a consumer can leave its group.
	signal.Ignore(syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second Ctrl-C ends the process immediately
	os.Exit(cli.Run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
