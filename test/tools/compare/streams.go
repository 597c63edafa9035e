//go:build linux

package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

var (
	//go:embed Application.java
	applicationSource []byte
	//go:embed streams.xml
	streamsPOM []byte
)

const (
	streamsWorkload = "4 instances, 64 tasks"

	streamsInstances = 4
	streamsTasks     = 64
	application      = "counting" // the name of the group and of its topic
)

// rests are the pauses before the changes. They spread over Kafka's time between two heartbeats, which is 5 s.
var rests = []time.Duration{1250 * time.Millisecond, 2500 * time.Millisecond, 3750 * time.Millisecond, 5 * time.Second}

// streams measures how long a Streams application takes until all tasks run, after an instance leaves or joins.
func streams(ctx context.Context, b *bench, p peer) error {
	if p.name() == "nats" {
		b.skip(p, "Kafka Streams", "it has no such client")
		return nil
	}
	if !b.wants(streamsWorkload) {
		return nil
	}
	libs := filepath.Join(b.cache, "kafka-streams-"+kafkaVersion)
	err := fetchJars(ctx, libs, streamsPOM)
	if err == nil {
		err = b.with(ctx, p, 3, func(c *cluster) error { return b.moveTasks(ctx, c, libs) })
	}
	if errors.Is(err, errMissing) {
		b.skip(p, "Kafka Streams", err.Error())
		return nil
	}
	return err
}

func (b *bench) moveTasks(ctx context.Context, c *cluster, libs string) error {
	if err := createTopics(ctx, c, streamsTasks, application); err != nil {
		return err
	}
	java, err := runJava(ctx, libs, filepath.Join(c.dir, "Application.java"), applicationSource,
		strings.Join(c.seeds(), ","), application, strconv.Itoa(streamsTasks), c.dir)
	if err != nil {
		return err
	}
	defer java.close()
	// These changes do not count. They create the internal topics, and let both sides load their classes.
	for _, n := range []int{streamsInstances, streamsInstances - 1, streamsInstances} {
		if _, err := resizeApplication(java, n); err != nil {
			return err
		}
	}
	took := map[string]float64{}
	for _, rest := range rests {
		for i, metric := range []string{oneLeaves, oneJoins} {
			if err := pause(ctx, rest); err != nil {
				return err
			}
			seconds, err := resizeApplication(java, streamsInstances-1+i)
			if err != nil {
				return fmt.Errorf("%s: %w", metric, err)
			}
			took[metric] += seconds / float64(len(rests))
		}
	}
	if err := isStreamsGroup(ctx, c); err != nil {
		return err
	}
	b.note(c.peer, streamsWorkload, oneJoins, "s", took[oneJoins])
	b.note(c.peer, streamsWorkload, oneLeaves, "s", took[oneLeaves])
	return nil
}

func resizeApplication(java *lineProcess, instances int) (seconds float64, err error) {
	answer, err := java.exchange(strconv.Itoa(instances))
	if err != nil {
		return 0, err
	}
	if seconds, err = strconv.ParseFloat(answer, 64); err != nil {
		return 0, fmt.Errorf("%d instances: %s", instances, answer)
	}
	return seconds, nil
}

func isStreamsGroup(ctx context.Context, c *cluster) error {
	cl, err := client(c.seeds())
	if err != nil {
		return err
	}
	defer cl.Close()
	listed, err := kadm.NewClient(cl).ListGroupsByType(ctx, []string{"streams"})
	if _, found := listed[application]; err == nil && !found {
		return fmt.Errorf("the group %s has the wrong protocol", application)
	}
	return err
}
