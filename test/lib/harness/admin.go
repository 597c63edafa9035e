package harness

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
)

// This file asks the admin API of the nodes.

// Ready returns nil once node id reports that it is ready.
func (c *Cluster) Ready(id int) error {
	client := http.Client{Timeout: 2 * time.Second}
	resp, err := client.Get("http://" + c.Node(id).Admin + "/readyz")
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		why, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
		return fmt.Errorf("node %d: %s: %s", id, resp.Status, why)
	}
	return nil
}

// Get reads JSON from node id's admin address.
func (c *Cluster) Get(id int, path string, into any) error {
	body, err := c.GetText(id, path)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

// GetText reads any text from node id's admin address.
func (c *Cluster) GetText(id int, path string) ([]byte, error) {
	client := http.Client{Timeout: 5 * time.Second}
	if strings.HasPrefix(path, "/v1/digest") {
		client.Timeout = 25 * time.Second // the node may have to read a whole partition
	}
	resp, err := c.ask(&client, id, path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", path, resp.Status, body)
	}
	return body, err
}

// Replica returns node id's running replica of group ("orders-0").
func (c *Cluster) Replica(id int, group string) (api.Replica, error) {
	var rs api.Replicas
	if err := c.Get(id, "/v1/replicas", &rs); err != nil {
		return api.Replica{}, err
	}
	for _, r := range rs.Replicas {
		if r.RaftGroup == group {
			return r, nil
		}
	}
	return api.Replica{}, fmt.Errorf("node %d has no replica of %s", id, group)
}

// Leader returns the node that reports itself as the leader of group.
func (c *Cluster) Leader(group string) (int, api.Replica, error) {
	var last error
	for _, n := range c.Nodes() {
		r, err := c.Replica(n.ID, group)
		if err == nil && r.Role == "leader" {
			return n.ID, r, nil
		}
		last = err
	}
	return 0, api.Replica{}, errors.Join(fmt.Errorf("no leader of %s", group), last)
}

// DigestsEqual compares every node's digest of a partition up to offset to. It leaves out the given nodes.
func (c *Cluster) DigestsEqual(topic string, partition int, to int64, without ...int) error {
	var first api.Digest
	for i, n := range slices.DeleteFunc(c.Nodes(), func(n Node) bool { return slices.Contains(without, n.ID) }) {
		var d api.Digest
		if err := c.Get(n.ID, fmt.Sprintf("/v1/digest?topic=%s&partition=%d", topic, partition), &d); err != nil {
			return err
		}
		if d.To != to {
			return fmt.Errorf("node %d: digest of %s-%d reaches %d, want %d", n.ID, topic, partition, d.To, to)
		}
		if i == 0 {
			first = d
		} else if d != first {
			return fmt.Errorf("%s-%d: digests differ: %+v on node %d, %+v before", topic, partition, d, n.ID, first)
		}
	}
	return nil
}
