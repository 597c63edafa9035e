//go:build integration

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
)

const (
	people       = "people" // it has one partition
	erasureEvery = 8
	// customerBatches is the number of batches after which the writer's customer is erased.
	customerBatches = 30
)

// erasure is the load of a topic from which one customer after the other is erased. Only its writer uses the maps.
type erasure struct {
	w  *world
	wg sync.WaitGroup
	// acked has the acknowledged records by their offsets.
	acked map[int64]keyed
	// erased is true for the keys whose erasure was answered.
	erased map[string]bool
}

func newErasure(w *world) *erasure {
	if !w.has("erasure", erasureEvery) || w.access != nil { // ACLs would refuse the requests
		return nil
	}
	return &erasure{w: w, acked: map[int64]keyed{}, erased: map[string]bool{}}
}

func (e *erasure) write(ctx context.Context) {
	rng := e.w.rand("people")
	cl := e.w.client(kgo.DefaultProduceTopic(people), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProduceRequestTimeout(2*time.Second))
	defer cl.Close()
	for n := 0; ctx.Err() == nil; n++ {
		customer := fmt.Sprint("customer-", n/customerBatches)
		batch := make([]*kgo.Record, 1+rng.IntN(4))
		for i := range batch {
			key := []string{customer, "other"}[rng.IntN(2)]
			batch[i] = kgo.KeyStringRecord(key, fmt.Sprintf("<%s %d.%d>", key, n, i))
			e.w.large.pad(batch[i], rng, 15)
		}
		for _, res := range cl.ProduceSync(context.Background(), batch...) {
			if r := res.Record; res.Err == nil {
				e.acked[r.Offset] = keyed{string(r.Key), string(r.Value)}
			}
		}
		if n%customerBatches == customerBatches-1 { // it may fail while faults are active
			req := adminapi.EraseRecords{Topics: []string{people}, Body: strings.NewReader(`{"keys":["` + customer + `"]}`)}
			_, err := askAdmin(e.w.nodes[rng.IntN(len(e.w.nodes))], req)
			e.erased[customer] = err == nil
		}
		time.Sleep(time.Duration(5+rng.IntN(60)) * time.Millisecond)
	}
}

func askAdmin[A any](n *node, req adminapi.Request[A]) (A, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		return n.w.net.connect(ctx, 0, addr, address(addr), loopback(1)) // the node admits only local clients
	}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: dial}
	return adminapi.Call(ctx, adminapi.Client{Node: api.Node{Admin: n.cfg.Admin.Listen}, Do: transport.RoundTrip}, req)
}

// end checks that the erased records have left the topic and all disks, and that the other records are there.
func (e *erasure) end() {
	ended := e.w.await("the erasures end", convergence, func() error {
		list, err := askAdmin(e.w.nodes[0], adminapi.ListErasures{})
		for _, one := range list.Erasures {
			if one.State == api.ErasurePending {
				one, err = askAdmin(e.w.nodes[0], adminapi.GetErasure{ID: one.ID})
				text, _ := json.Marshal(one)
				return errors.Join(err, errors.New(string(text)))
			}
		}
		return err
	})
	if !ended {
		return
	}

	got := map[int64]keyed{}
	for _, r := range e.w.check.readTopic(people, kgo.KeepControlRecords()) {
		got[r.Offset] = keyed{string(r.Key), string(r.Value)}
	}
	var gone []string
	for _, offset := range slices.Sorted(maps.Keys(e.acked)) {
		r := e.acked[offset]
		switch isErased, wasAsked := e.erased[r.key]; {
		case !wasAsked && got[offset] != r:
			e.w.fail("an erasure removes nothing else", "offset %d was %.40v, is %.40v", offset, r, got[offset])
		case isErased && got[offset].key == r.key:
			e.w.fail("an erased record stays away", "offset %d has %.40v", offset, r)
		case isErased:
			gone = append(gone, r.value[:strings.IndexByte(r.value, '>')+1])
		}
	}
	e.w.count("erased records", int64(len(gone)))
	for _, n := range e.w.nodes {
		e.search(n, n.disk.files(), "/", gone)
	}
}

func (e *erasure) search(n *node, fs vfs.FS, dir string, gone []string) {
	names, _ := vfs.List(fs, dir) // a file has none
	for _, name := range names {
		name = path.Join(dir, name)
		e.search(n, fs, name, gone)
		data, _ := vfs.ReadFile(fs, name, math.MaxInt32) // a directory has none
		if at := slices.IndexFunc(gone, func(v string) bool { return bytes.Contains(data, []byte(v)) }); at >= 0 {
			e.w.fail("an erased record leaves all files", "node %d: %s has %s", n.id, name, gone[at])
		}
	}
}
