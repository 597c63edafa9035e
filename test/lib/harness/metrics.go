package harness

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// PlacedBytes is the metric of the bytes that a node wrote only to their segments, and not also to its raftlog.
const PlacedBytes = "chronik_raftlog_placed_bytes_total"

// ErrNoMetric means that a node does not have a series.
var ErrNoMetric = errors.New("no metric")

// Metric returns a metric without labels from a node's admin address, which must need no login.
func Metric(addr, name string) (float64, error) {
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + addr + "/metrics")
	if err != nil {
		return 0, err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err
	}
	for line := range strings.SplitSeq(string(text), "\n") {
		value, found := strings.CutPrefix(line, name+" ")
		if found {
			return strconv.ParseFloat(value, 64)
		}
	}
	return 0, fmt.Errorf("%s has %w %s: %s", addr, ErrNoMetric, name, resp.Status)
}

// HavePlaced returns nil if each of the nodes has placed blocks of large batches since its start.
func (c *Cluster) HavePlaced(ids ...int) error {
	for _, id := range ids {
		n, err := Metric(c.Node(id).Admin, PlacedBytes)
		if err != nil {
			return err
		}
		if n == 0 {
			return fmt.Errorf("node %d has placed no bytes", id)
		}
	}
	return nil
}
