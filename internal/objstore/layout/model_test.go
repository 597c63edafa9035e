package layout

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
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

// TestNightlyModel makes more runs.
func TestNightlyModel(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_NIGHTLY") == "" {
		t.Skip("set CHRONIK_TEST_NIGHTLY=1, or run make nightly")
	}
	runModels(t, 1000, 50**modelSeeds)
}

func runModels(t *testing.T, from uint64, n int) {
	t.Helper()
	for seed := from; seed < from+uint64(n) && !t.Failed(); seed++ {
		inSite(t, func(_ *testing.T, s *site) {
			m := &model{site: s, seed: seed, needs: map[string]backupNeeds{}, remoteAt: map[ident.Index][]string{}}
			m.run()
		})
	}
}

// modelKeep is the least value of object_store.keep, with which objects go soonest.
const modelKeep = time.Hour

type model struct {
	*site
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
	m.t.Errorf("seed %d, %s: %s", m.seed, time.Now().UTC().Format(time.Stamp), fmt.Sprintf(format, args...))
}

// between returns a random duration.
func between(rnd *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(rnd.Int64N(int64(most-least)))
}

func (m *model) run() {
	rnd := rand.New(rand.NewPCG(m.seed, 0))
	longest := []time.Duration{5 * time.Hour, 100 * time.Hour}[m.seed%2]
	for end := time.Now().Add(4 * day); time.Now().Before(end); {
		term := m.state(testGroup).Term + 1
		m.lead(testGroup, ident.KindPartition, term)
		l := m.state(testGroup).Led
		m.actors.Go(func() { m.leader(l) })
		time.Sleep(min(between(rnd, time.Minute, longest), time.Until(end)))
	}
	m.lead(testGroup, ident.KindPartition, m.state(testGroup).Term+1)
	m.actors.Wait()
	time.Sleep(time.Hour)
	m.elect()
	m.put()
	for range 12 {
		time.Sleep(cleanEvery)
		m.clean(modelKeep, 1)
	}
	m.wantStored(testGroup)
	want := 2 + len(testkit.Must(m.c.Newest(m.t.Context(), testGroup, nil)).Objects) + 2*len(m.state(testGroup).remote)
	if left := m.names(""); len(left) != want {
		m.fail("%d objects are left of a quiet partition, want %d: %v", len(left), want, left)
	}
}

// leader works until its term has ended.
func (m *model) leader(l Led) {
	ctx, term := context.Background(), l.Term
	c := &Cluster{id: testCluster, b: &unreliable{Bucket: m.b, m: m, rnd: rand.New(rand.NewPCG(m.seed, uint64(term)))}}
	var cl *Claim
	for cl == nil && m.Confirm(ctx, l) == nil {
		cl, _ = c.Claim(ctx, testGroup, term, 1, WriteOptions{ObjectBytes: 1}) // each chunk gets an object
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
		_, _ = cl.clean(ctx, cleanOptions{keep: modelKeep, count: 1, led: l, groups: m.fakeNode})
	})
}

// upload changes the partition and uploads it. The capture may end before the upload does.
func (m *model) upload(rnd *rand.Rand, cl *Claim) {
	m.apply(testGroup, func(s *fakeState) {
		switch rnd.IntN(8) {
		case 0:
			s.files = s.files[min(len(s.files)-1, 2):]
		case 1:
			s.remote = s.remote[min(len(s.remote), 2):]
		case 2, 3:
			s.files = append(s.files, fakeFile{name: fmt.Sprintf("%d.log", s.Applied)})
		}
	})
	m.write(testGroup, 20)
	c := m.capture(testGroup)
	m.guard.Lock()
	m.remoteAt[c.Applied] = c.remote
	m.guard.Unlock()
	if rnd.IntN(20) == 0 {
		_ = cl.refresh(context.Background())
	}
	defer time.AfterFunc(between(rnd, 0, time.Hour), c.Release).Stop()
	_, _ = c.upload(context.Background(), cl, time.Now())
}

// offload writes a folder, and names it within the hour of rule S21 if its leader still leads.
func (m *model) offload(rnd *rand.Rand, l Led) {
	folder := fmt.Sprintf("%d-%d.1", time.Now().UnixNano(), l.Term)
	m.putFolder(folder)
	time.Sleep(between(rnd, 0, time.Hour))
	m.apply(testGroup, func(s *fakeState) {
		if s.Term == l.Term {
			s.remote = append(s.remote, folder)
		}
	})
}

func (m *model) folderObjects(folders []string) (objects []string) {
	for _, f := range folders {
		dir := m.c.groupDir(testGroup) + segmentsDir + f + "/"
		objects = append(objects, dir+"0", dir+indexObject)
	}
	return objects
}

// written checks a manifest that has reached the store.
func (m *model) written(name string, b []byte) {
	m.guard.Lock()
	defer m.guard.Unlock()
	man := testkit.Must(DecodeManifest(b))
	n := backupNeeds{index: man.Index, written: time.Now(), objects: m.folderObjects(m.remoteAt[man.Index])}
	for _, o := range man.Objects {
		n.objects = append(n.objects, m.c.objectName(testGroup, o.Sum))
	}
	m.needs[name] = n
	for _, o := range n.objects {
		if m.b.Bytes(o) == nil {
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
	if slices.Contains(m.folderObjects(m.state(testGroup).remote), name) {
		m.fail("the state has lost %s", name)
	}
	replaced := false
	for _, n := range m.needs {
		if slices.Contains(n.objects, name) {
			m.fail("snapshot %d has lost %s", n.index, name)
		}
		replaced = replaced || n.index > gone.index && time.Since(n.written) > spareTime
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
