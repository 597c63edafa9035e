package cleaner_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/cleaner"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
	"chronik/test/lib/fakeleader"
)

var (
	modelSeeds = flag.Int("model.seeds", 16, "how many runs TestModel makes")
	modelFrom  = flag.Uint64("model.from", 0, "the first of them")
)

// TestModel runs the leaders of a partition for days. Each uploads, offloads and cleans at the same time, and goes on
// after it is deposed until a confirmation fails. Requests are slow, fail, or take effect an hour after they have
// failed. No backup in the store may ever lack an object or a remote segment, and none may go within a day of the next
// one. When the partition has become quiet, all garbage must go.
func TestModel(t *testing.T) { runModels(t, *modelFrom, *modelSeeds) }

// TestFull_Model makes more runs.
func TestFull_Model(t *testing.T) {
	testkit.Full(t)
	runModels(t, 1000, 50**modelSeeds)
}

func runModels(t *testing.T, from uint64, n int) {
	t.Helper()
	for seed := from; seed < from+uint64(n) && !t.Failed(); seed++ {
		fakeleader.Run(t, func(_ *testing.T, s *fakeleader.Site) {
			m := &model{Site: s, seed: seed, needs: map[string]backupNeeds{}, remoteAt: map[ident.Index][]string{}}
			m.run()
		})
	}
}

// modelKeep is the least value of object_store.keep, with which objects go soonest.
const modelKeep = time.Hour

type model struct {
	*fakeleader.Site
	seed   uint64
	actors sync.WaitGroup

	guard sync.Mutex
	// needs has the manifests in the store, and remoteAt the folders of the captured states.
	needs    map[string]backupNeeds
	remoteAt map[ident.Index][]string
}

// backupNeeds has the names of all objects that a backup needs.
type backupNeeds struct {
	index   ident.Index
	written time.Time
	objects []string
}

func (m *model) fail(format string, args ...any) {
	m.T.Errorf("seed %d, %s: %s", m.seed, time.Now().UTC().Format(time.Stamp), fmt.Sprintf(format, args...))
}

// between returns a random duration.
func between(rnd *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(rnd.Int64N(int64(most-least)))
}

func (m *model) run() {
	rnd := rand.New(rand.NewPCG(m.seed, 0))
	longest := []time.Duration{5 * time.Hour, 100 * time.Hour}[m.seed%2]
	for end := time.Now().Add(4 * day); time.Now().Before(end); {
		term := m.State(testGroup).Term + 1
		m.Lead(testGroup, ident.KindPartition, term)
		l := m.State(testGroup).Led
		m.actors.Go(func() { m.leader(l) })
		time.Sleep(min(between(rnd, time.Minute, longest), time.Until(end)))
	}
	m.Lead(testGroup, ident.KindPartition, m.State(testGroup).Term+1)
	m.actors.Wait()
	time.Sleep(time.Hour)
	m.Elect()
	m.Put()
	for range 12 {
		time.Sleep(cleanEvery)
		m.Clean(modelKeep, 1)
	}
	m.WantStored(testGroup)
	want := 2 + len(testkit.Must(m.Cluster.Newest(m.T.Context(), testGroup, nil)).Objects) + 2*len(m.State(testGroup).Remote)
	if left := m.Names(""); len(left) != want {
		m.fail("%d objects are left of a quiet partition, want %d: %v", len(left), want, left)
	}
}

// leader works until its term has ended.
func (m *model) leader(l scheduler.Led) {
	ctx, term := context.Background(), l.Term
	store := &unreliable{Bucket: m.Bucket, m: m, rnd: rand.New(rand.NewPCG(m.seed, uint64(term)))}
	c := testkit.Must(layout.New(store).Cluster(fakeleader.ClusterID))
	var cl *layout.Claim
	for cl == nil && m.Confirm(ctx, l) == nil {
		cl, _ = c.Claim(ctx, testGroup, term, 1, layout.WriteOptions{ObjectBytes: 1}) // each chunk gets an object
	}
	repeat := func(stream uint64, most time.Duration, step func(*rand.Rand)) {
		rnd := rand.New(rand.NewPCG(m.seed, uint64(term)+stream<<32))
		m.actors.Go(func() {
			for time.Sleep(between(rnd, 0, most)); m.Confirm(ctx, l) == nil; time.Sleep(between(rnd, 0, most)) {
				step(rnd)
			}
		})
	}
	repeat(1, 90*time.Minute, func(rnd *rand.Rand) { m.upload(rnd, cl) })
	repeat(2, 5*time.Hour, func(rnd *rand.Rand) { m.offload(rnd, l) })
	repeat(3, 5*time.Hour, func(*rand.Rand) {
		leader := scheduler.Leader{RaftGroups: m.Node, Group: l}
		_, _ = cleaner.Clean(ctx, cl, cleaner.Options{Keep: modelKeep, Count: 1, Leader: leader})
	})
}

// upload changes the partition and uploads it. The capture may end before the upload does.
func (m *model) upload(rnd *rand.Rand, cl *layout.Claim) {
	m.Apply(testGroup, func(s *fakeleader.State) {
		switch rnd.IntN(8) {
		case 0:
			s.Files = s.Files[min(len(s.Files)-1, 2):]
		case 1:
			s.Remote = s.Remote[min(len(s.Remote), 2):]
		case 2, 3:
			s.Files = append(s.Files, fakeleader.File{Name: fmt.Sprintf("%d.log", s.Applied)})
		}
	})
	m.Write(testGroup, 20)
	c := m.CaptureNow(testGroup)
	m.guard.Lock()
	m.remoteAt[c.Applied] = c.Remote
	m.guard.Unlock()
	if rnd.IntN(20) == 0 {
		_ = cl.Refresh(context.Background())
	}
	defer time.AfterFunc(between(rnd, 0, time.Hour), c.Release).Stop()
	_, _ = c.Upload(context.Background(), cl, time.Now())
}

// offload writes a folder, and names it within the hour of rule S21 if its leader still leads.
func (m *model) offload(rnd *rand.Rand, l scheduler.Led) {
	folder := fmt.Sprintf("%d-%d.1", time.Now().UnixNano(), l.Term)
	m.PutFolder(folder)
	time.Sleep(between(rnd, 0, time.Hour))
	m.Apply(testGroup, func(s *fakeleader.State) {
		if s.Term == l.Term {
			s.Remote = append(s.Remote, folder)
		}
	})
}

func (m *model) folderObjects(folders []string) (objects []string) {
	for _, f := range folders {
		dir := m.Cluster.GroupDir(testGroup) + layout.SegmentsDir + f + "/"
		objects = append(objects, dir+"0", dir+"index")
	}
	return objects
}

// written checks a manifest that has reached the store.
func (m *model) written(name string, b []byte) {
	m.guard.Lock()
	defer m.guard.Unlock()
	man := testkit.Must(layout.DecodeManifest(b))
	n := backupNeeds{index: man.Index, written: time.Now(), objects: m.folderObjects(m.remoteAt[man.Index])}
	for _, o := range man.Objects {
		n.objects = append(n.objects, m.Cluster.ObjectName(testGroup, o.Sum))
	}
	m.needs[name] = n
	for _, o := range n.objects {
		if m.Bucket.Bytes(o) == nil {
			m.fail("the new snapshot %d lacks %s", n.index, o)
		}
	}
}

// deleted checks a deletion that has reached the store.
func (m *model) deleted(name string) {
	m.guard.Lock()
	defer m.guard.Unlock()
	gone, isManifest := m.needs[name]
	delete(m.needs, name)
	if slices.Contains(m.folderObjects(m.State(testGroup).Remote), name) {
		m.fail("the state has lost %s", name)
	}
	replaced := false
	for _, n := range m.needs {
		if slices.Contains(n.objects, name) {
			m.fail("snapshot %d has lost %s", n.index, name)
		}
		replaced = replaced || (n.index > gone.index && time.Since(n.written) > layout.SpareTime)
	}
	if isManifest && !replaced {
		m.fail("snapshot %d has gone within a day of the next one", gone.index)
	}
}

// unreliable is the store as one leader sees it.
type unreliable struct {
	bucket.Bucket
	m *model

	mu  sync.Mutex
	rnd *rand.Rand
}

var errUnreliable = errors.New("the store has not answered")

// do lets a request take effect: soon, after some minutes, never, or up to an hour after it has failed.
func (u *unreliable) do(ctx context.Context, write bool, effect func(context.Context) error) error {
	u.mu.Lock()
	fate, delay := u.rnd.IntN(400), between(u.rnd, 0, time.Hour)
	u.mu.Unlock()
	switch {
	case fate == 0:
		return errUnreliable
	case write && fate < 12:
		u.m.actors.Go(func() {
			time.Sleep(delay)
			_ = effect(context.Background())
		})
		return errUnreliable
	case write && fate < 120:
		time.Sleep(delay / 4)
	}
	return effect(ctx)
}

func (u *unreliable) ReadAt(ctx context.Context, name string, p []byte, off int64) (n int, err error) {
	err = u.do(ctx, false, func(ctx context.Context) (err error) {
		n, err = u.Bucket.ReadAt(ctx, name, p, off)
		return err
	})
	return n, err
}

func (u *unreliable) Put(ctx context.Context, name string, data []byte) error {
	return u.do(ctx, true, func(ctx context.Context) error { return u.Bucket.Put(ctx, name, data) })
}

func (u *unreliable) PutIfAbsent(ctx context.Context, name string, data []byte) error {
	return u.do(ctx, true, func(ctx context.Context) error {
		err := u.Bucket.PutIfAbsent(ctx, name, data)
		if err == nil {
			u.m.written(name, data)
		}
		return err
	})
}

// Delete is unreliable less often, because a pass makes many such requests and must get to its end sometimes.
func (u *unreliable) Delete(ctx context.Context, name string) error {
	u.mu.Lock()
	isUnreliable := u.rnd.IntN(5) == 0
	u.mu.Unlock()
	return u.do(ctx, isUnreliable, func(ctx context.Context) error {
		u.m.deleted(name)
		return u.Bucket.Delete(ctx, name)
	})
}
