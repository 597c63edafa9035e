//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
)

const (
	readySignal      = "ready"
	healthySignal    = "healthy"
	isrSignal        = "isr"
	mayStopSignal    = "may-stop"
	mayDestroySignal = "may-destroy"
)

var signals = []string{readySignal, healthySignal, isrSignal, mayStopSignal, mayDestroySignal}

// ask returns nil if the signal allows the turn. Except for readiness, the answer of one random node is enough.
func (s *signalsRun) ask(t turn) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()

	asked := s.w.nodes[s.w.rand("asked nodes").IntN(len(s.w.nodes))]
	var err error
	switch s.signal {
	case readySignal:
		for _, n := range s.w.nodes { // all are probed, because each remembers its answer
			err = errors.Join(err, n.probe(ctx))
		}
		return err
	case healthySignal:
		if h, _ := asked.verdict(); !h.Healthy {
			err = fmt.Errorf("not healthy: %+v", h.Problems)
		}
	case isrSignal:
		err = s.hasFullISRs(ctx, asked)
	default:
		nodes := []int32{int32(t.node.id)}
		err = asked.agrees(ctx, api.StopQuestion{Nodes: nodes, Destroy: s.signal == mayDestroySignal})
	}
	if err != nil {
		return fmt.Errorf("node %d: %w", asked.id, err)
	}
	s.w.say(fmt.Sprintf("node %d agrees", asked.id))
	return nil
}

// probe asks for the node's readiness as Kubernetes does, over the simulated network.
func (n *node) probe(ctx context.Context) error {
	url := "http://" + n.cfg.Admin.Listen + "/readyz?replicas=caught-up"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return n.w.net.dial(ctx, 0, addr) }
	transport := &http.Transport{DisableKeepAlives: true, DialContext: dial}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("node %d: %w", n.id, err)
	}
	defer func() { _ = resp.Body.Close() }() // read only

	if resp.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(resp.Body) // it only explains the status
		return fmt.Errorf("node %d: %s: %q", n.id, resp.Status, reason)
	}
	return nil
}

// hasFullISRs returns nil if the last node serves again, and a node's Metadata has all replicas in their ISRs.
func (s *signalsRun) hasFullISRs(ctx context.Context, asked *node) error {
	if s.last != nil {
		if err := s.last.ready(); err != nil {
			return fmt.Errorf("node %d does not serve: %w", s.last.id, err)
		}
	}

	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, s.load.client.SeedBrokers()[asked.id-1])
	if err != nil {
		return err
	}
	if len(resp.Topics) < len(lightTopics) {
		return fmt.Errorf("it knows %d topics", len(resp.Topics))
	}
	shown := s.last == nil
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return fmt.Errorf("%s: %w", *t.Topic, err)
		}
		for _, p := range t.Partitions {
			if len(p.ISR) < len(p.Replicas) {
				return fmt.Errorf("%s-%d has the ISR %v of %v", *t.Topic, p.Partition, p.ISR, p.Replicas)
			}
			shown = shown || slices.Contains(p.Replicas, int32(s.last.id))
		}
	}

	// No ISR promises anything about a node without a replica of a topic.
	if !shown {
		return s.last.probe(ctx)
	}
	return nil
}

// agrees returns nil if the node answers the question of may-stop with yes.
func (n *node) agrees(ctx context.Context, q api.StopQuestion) error {
	src := n.source()
	if src == nil {
		return errors.New("down")
	}
	check, err := src.MayStop(ctx, q)
	if err == nil && !check.Safe {
		return fmt.Errorf("not safe: %+v", check.Risks)
	}
	return err
}
