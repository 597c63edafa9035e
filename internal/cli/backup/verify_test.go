//go:build integration

package backup_test

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cli"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/stores"
	"chronik/internal/raft/checkpoint"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// site is a node with a backup of the topic orders. It makes no recovery points by itself.
type site struct {
	*inproc.Env
	c      *inproc.Cluster
	store  bucket.Bucket
	folder *layout.Cluster
	// first is the backup of orders-0.
	first *layout.Manifest

	transcript testkit.Transcript
}

func newSite(t *testing.T) *site {
	url := "file://" + t.TempDir()
	s := &site{Env: inproc.Real(t, testnode.Start), store: testkit.Must(stores.Open(url, stores.Options{}))}
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	s.c = s.ClusterWithStore("a", 1, s.store,
		map[string]string{"object_store.url": url, "object_store.upload_interval": "365d"})
	s.want("topic create orders -p 2", 0, "")
	s.write()
	s.folder = testkit.Must(layout.New(s.store).Cluster(testnode.Broker(s.c, 1).Source().Cluster().ClusterID))
	group := testkit.Must(s.folder.Topics(t.Context()))[0].Parts[0].RaftGroup
	s.first = testkit.Must(s.folder.Newest(t.Context(), group, nil))
	return s
}

// try returns an error unless a command has this exit code, and the data in its output matches.
func (s *site) try(line string, code int, pattern string) (string, error) {
	var out, errs strings.Builder
	if !strings.Contains(line, "--from") {
		line += " --bootstrap " + s.c.Addr(1)
	}
	got := cli.Run(s.T.Context(), strings.Fields(line), strings.NewReader("a record\n"), &out, &errs)
	text := out.String() + errs.String()
	if got != code || !regexp.MustCompile("(?s)"+pattern).MatchString(text) {
		return text, fmt.Errorf("%s: exit code %d, want %d and %q:\n%s", line, got, code, pattern, text)
	}
	return text, nil
}

func (s *site) want(line string, code int, pattern string) {
	s.T.Helper()
	_, err := s.try(line, code, pattern)
	testkit.NoErr(s.T, err)
}

// says compares the lines that name a subject with the golden file. The other lines have sizes and times.
func (s *site) says(line string, code int, subject string) {
	s.T.Helper()
	text, err := s.try(line, code, "(?m)"+subject)
	testkit.NoErr(s.T, err)
	lines := regexp.MustCompile(`(?m)^.*(`+subject+`).*\n`).FindAllString(text, -1)
	s.transcript.Golden(s.T, line, strings.Join(lines, ""), testkit.MaskValue(s.first.TopicID, "<topic id>"),
		testkit.MaskPattern(`\d+\.seg.*`, "<corruption in a segment>"), testkit.MaskTimes,
		testkit.MaskPattern(`\d\d:\d\d(:\d\d)?`, "<time>"), testkit.MaskPadding)
}

// awaitRepair waits until the backup is complete again, and its status matches.
func (s *site) awaitRepair(flags, pattern string) {
	s.T.Helper()
	s.Eventually(time.Minute, "the repair", func() error {
		_, err := s.try("backup status"+flags, 0, pattern)
		return err
	})
}

func (s *site) write() {
	s.want("produce orders --partition 0", 0, "")
	s.want("backup now", 0, "")
}

// notePoint makes the newest backups a recovery point.
func (s *site) notePoint() {
	ctx, groups := s.T.Context(), map[ident.RaftGroupID]ident.Index{}
	for _, g := range testkit.Must(s.folder.RaftGroups(ctx)) {
		groups[g] = testkit.Must(s.folder.Backups(ctx, g))[0].Index
	}
	testkit.NoErr(s.T, s.folder.NoteRecoveryPoint(ctx, layout.Note{
		At: time.Now(), Node: 1, Every: time.Minute, Keep: time.Hour, Total: len(groups), RaftGroups: groups,
	}))
}

// object returns the name of the object with the first record.
func (s *site) object() string {
	m := s.first
	return fmt.Sprintf("%s/groups/%d/objects/%s", m.Cluster, m.RaftGroup, m.Objects[m.Files[1].Extents[0].Object].Sum)
}

// ReadPinned implements layout.Pinned. It gives the first backup a wrong bit in its last record.
func (s *site) ReadPinned(ctx context.Context, file string, p []byte, off int64) error {
	_, err := testkit.Must(s.folder.OpenAt(ctx, s.first, file)).ReadAt(p, off)
	if file != checkpoint.FileName {
		p[len(p)-2] ^= 1
	}
	return err
}

// A leader of release 0.6.1 has uploaded a corrupt batch, so all hashes are right.
func TestVerifyHasABatchRepaired(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	var files []checkpoint.DataFile
	for _, f := range s.first.Files {
		files = append(files, checkpoint.DataFile{Name: f.Name, Size: f.Size})
	}
	time.Sleep(20 * time.Millisecond) // the dates of files are coarse
	claim := testkit.Must(s.folder.Claim(t.Context(), s.first.RaftGroup, s.first.LeaderTerm, 1, layout.WriteOptions{}))
	testkit.Must(claim.Upload(t.Context(), s.first.Info, files, s))
	s.says("backup verify", 1, "CRC|^chronik: hint: ")
	s.awaitRepair(" --json", finding.BackupRepaired.Name)
	s.says("backup status", 0, "^- ")
	s.want("backup verify --all", 0, "good")
}

// Rule D4: the risk lasts while the newest recovery point has the corrupt batch.
func TestCorruptRecoveryPoint(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.notePoint()
	s.write()
	b := make([]byte, 1<<16)
	b = b[:testkit.Must(s.store.ReadAt(t.Context(), s.object(), b, 0))]
	b[30] ^= 1
	testkit.NoErr(t, s.store.Put(t.Context(), s.object(), b))
	s.want("produce orders --partition 0", 0, "")
	s.want("backup verify", 1, "corrupt")
	s.want("backup now orders", 0, "")
	s.says("backup verify", 1, "orders: ")
	s.want("backup list orders", 0, " incomplete\n")
	s.says("health", 1, `orders-0.*\.seg`)
	s.says("backup status", 1, `\Abackup`)
	s.notePoint()
	s.awaitRepair("", "")
	s.want("backup verify", 0, "good")
	s.want("backup list orders", 0, " incomplete\n.* complete\n")
}

func TestListShowsLosses(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.notePoint()
	s.write()
	s.want("backup list orders", 0, " complete\n")
	testkit.NoErr(t, s.store.Delete(t.Context(), s.object()))
	s.want("backup list orders", 0, " incomplete\n")
	s.write()
	s.notePoint()
	s.write()
	s.want("backup list orders", 0, " complete\n$")
	s.want("backup forget orders", 0, "")
	s.want("backup list orders", 0, " incomplete\n$")
}

func TestVerifyNamesWhatItHasNotRead(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.want("topic delete orders", 0, "")
	s.want("backup verify", 0, "good +deleted +"+s.first.TopicID)
	s.c.Stop(1)
	s.notePoint()
	for _, r := range testkit.Must(s.folder.Backups(t.Context(), s.first.RaftGroup)) {
		testkit.NoErr(t, s.store.Delete(t.Context(), r.Object))
	}
	s.want("backup verify --from "+s.store.String(), 1, "incomplete")
	s.says("backup verify --from "+s.store.String(), 1, "^chronik: ")
}

func TestIncompleteRecoveryPointsAreAWarning(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.notePoint()
	for i := range 2 {
		testkit.NoErr(t, s.folder.NoteRecoveryPoint(t.Context(), layout.Note{
			At: time.Now().Add(time.Duration(i+1) * time.Second), Node: 1, Every: time.Minute, Keep: time.Hour,
			Total: 3, RaftGroups: map[ident.RaftGroupID]ident.Index{s.first.RaftGroup: s.first.Index},
		}))
	}
	for _, line := range []string{"backup verify", "backup drill --dir " + t.TempDir()} {
		s.says(line, 0, "warning: ")
	}
}

func TestCorruptBackupOfADeletedTopic(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.want("topic delete orders", 0, "")
	s.says("backup restore orders --dry-run", 0, "records")
	testkit.NoErr(t, s.store.Delete(t.Context(), s.object()))
	s.want("backup verify", 1, "backup forget -- "+s.first.TopicID)
}
