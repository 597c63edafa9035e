//go:build integration

package integration

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
)

// pipelineJobs is the number of jobs that enter a sharePipeline.
const pipelineJobs = 600

// sharePipeline has two stages of two workers. Each stage has a topic and a share group with its name.
type sharePipeline struct {
	*shareSite
	jobTime time.Duration

	mu       sync.Mutex
	places   map[string]string // the job at each "topic-partition@offset"
	finished map[string]bool
}

// work is one worker. It releases every fifth record at its first delivery.
func (p *sharePipeline) work(ctx context.Context, stage string) {
	worker := p.Client(kgo.ShareGroup(stage), kgo.ConsumeTopics(stage))
	defer worker.Close()
	for ctx.Err() == nil {
		for r := range worker.PollFetches(ctx).RecordsAll() {
			if ctx.Err() != nil {
				return
			}
			time.Sleep(p.jobTime)
			if r.Offset%5 == 0 && r.DeliveryCount() == 1 {
				r.Ack(kgo.AckRelease)
				continue
			}

			if stage == "first" {
				p.write(&kgo.Record{Topic: "second", Partition: r.Partition, Key: r.Key})
			} else {
				p.mu.Lock()
				p.finished[string(r.Key)] = true
				p.mu.Unlock()
			}
			r.Ack(kgo.AckAccept)
		}
	}
}

func (p *sharePipeline) write(records ...*kgo.Record) {
	if err := p.client.ProduceSync(p.t.Context(), records...).FirstErr(); err != nil {
		p.t.Error(err)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range records {
		p.places[fmt.Sprintf("%s-%d@%d", r.Topic, r.Partition, r.Offset)] = string(r.Key)
	}
}

// run replaces each worker 20 times after about 2 s, and then gives the last ones time for all jobs.
func (p *sharePipeline) run() {
	var workers sync.WaitGroup
	for i, stage := range []string{"first", "second", "first", "second"} {
		workers.Go(func() {
			for round := range 21 {
				life := 2*time.Second + time.Duration(i)*130*time.Millisecond
				if round == 20 {
					life = time.Minute + 2*pipelineJobs*p.jobTime
				}
				ctx, stop := context.WithTimeout(p.t.Context(), life)
				p.work(ctx, stage)
				stop()
			}
		})
	}
	workers.Wait()
}

var (
	exhaustedLine = regexp.MustCompile(` group=(\S+) records=\d+ offsets=(\S+) delivery_limit=`)
	offsetRange   = regexp.MustCompile(`(\d+)(?:-(\d+))?`)
)

// exhausted returns the jobs whose records the nodes have logged as out of attempts.
func (p *sharePipeline) exhausted() map[string]bool {
	jobs := map[string]bool{}
	for _, line := range exhaustedLine.FindAllStringSubmatch(p.r.Logs(), -1) {
		for _, bounds := range offsetRange.FindAllStringSubmatch(line[2], -1) {
			first := testkit.Must(strconv.Atoi(bounds[1]))
			last, _ := strconv.Atoi(bounds[2]) // 0 for a single offset
			for offset := first; offset <= max(first, last); offset++ {
				jobs[p.places[fmt.Sprintf("%s@%d", line[1], offset)]] = true
			}
		}
	}
	return jobs
}

// A worker that stops uses up an attempt of all records that it has fetched. So slow workers that stop often lose jobs,
// and the pipeline seems to stall. Each job must arrive, or be in a warning.
func TestPipelineLosesOnlyJobsThatAreOutOfAttempts(t *testing.T) {
	for jobTime, loses := range map[time.Duration]bool{time.Millisecond: false, 100 * time.Millisecond: true} {
		withShareSite(t, 3, func(s *shareSite) {
			p := &sharePipeline{shareSite: s, jobTime: jobTime}
			p.places, p.finished = map[string]string{}, map[string]bool{}
			for _, stage := range []string{"first", "second"} {
				testkit.Must(s.admin.CreateTopic(s.t.Context(), 3, -1, nil, stage))
				s.configure(stage)
			}
			var jobs []*kgo.Record
			for i := range int32(pipelineJobs) {
				jobs = append(jobs, &kgo.Record{Topic: "first", Partition: i % 3, Key: fmt.Append(nil, i)})
			}
			p.write(jobs...)
			p.run()

			known := p.exhausted()
			if loses != (len(known) > 0) {
				s.t.Errorf("with %v for a job, %d jobs are out of attempts", jobTime, len(known))
			}
			maps.Copy(known, p.finished)
			if len(known) != pipelineJobs {
				s.t.Errorf("%d jobs are missing without a warning", pipelineJobs-len(known))
			}
		})
	}
}
