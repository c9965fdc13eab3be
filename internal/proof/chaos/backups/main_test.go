//go:build proof

package backups

import (
	"context"
	"flag"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/backup/location"
	"github.com/spacegrid/spacegrid/internal/backup/repo"
	"github.com/spacegrid/spacegrid/internal/connect/broker"
	"github.com/spacegrid/spacegrid/internal/proof/binarytest"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab/labtest"
	"github.com/spacegrid/spacegrid/internal/sys/process"
)

const (
	// patience bounds every wait for a condition.
	patience = 3 * time.Minute

	bucket        = "backups"
	accessKey     = "test-access-key"
	secretKey     = "test-secret-key"
	encryptionKey = "test-encryption-key-of-32-characters"
)

var (
	weed   = flag.String("backups.weed", "", "the program of SeaweedFS; without it only the short form runs")
	groups = flag.Int("backups.groups", 1, "raft groups of the grid that is backed up; 1 is the grid's default")
	resize = flag.Bool("backups.resize", false, "grow the default grid to five members and shrink it again while it is backed up")
)

func TestMain(m *testing.M) { labtest.Main(m) }

var must, await = labtest.Must, labtest.AwaitWithin(patience)

// s3Server is SeaweedFS on loopback, with one bucket.
type s3Server struct {
	addr    string
	process *process.Process
	client  *minio.Client
}

// startS3 starts the server, and sets the credentials for the processes that the test starts.
func startS3(t testing.TB) *s3Server {
	if *weed == "" {
		t.Skip("run by make backups and make backups-bench")
	}
	t.Setenv("AWS_ACCESS_KEY_ID", accessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", secretKey)
	t.Setenv("BACKUP_KEY", encryptionKey)
	s := &s3Server{}
	s.addr, s.process = labtest.StartSeaweed(t, *weed, secretKey, accessKey)
	var err error
	s.client, err = minio.New(s.addr, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), MaxRetries: 1})
	must(t, err)
	await(t, "make a bucket", func(ctx context.Context) error { return s.client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{}) })
	await(t, "write an object", func(ctx context.Context) error { return s.put(ctx, "first", "object") })
	return s
}

func (s *s3Server) put(ctx context.Context, name, content string) error {
	_, err := s.client.PutObject(ctx, bucket, name, strings.NewReader(content), int64(len(content)), minio.PutObjectOptions{})
	return err
}

func (s *s3Server) url(prefix string) string {
	return "s3://" + bucket + "/" + prefix + "?endpoint=http://" + s.addr + "&encryption-key=env:BACKUP_KEY"
}

// stage is a grid of member processes with data directories.
type stage struct{ *lab.Lab }

// newStage starts members with flags, and waits until they are ready.
func newStage(t testing.TB, members int, flags ...string) stage {
	s := stage{labtest.Open(t, lab.Config{Members: members, DiskBytes: -1, Flags: flags})}
	s.start(t)
	return s
}

// newSource starts the three members whose grid is backed up.
func newSource(t testing.TB) stage {
	if *resize {
		s := stage{labtest.Open(t, lab.Config{Members: 3, DiskBytes: -1, Resizable: true})}
		s.start(t)
		return s
	}
	if *groups == 1 {
		return newStage(t, 3)
	}
	return newStage(t, 3, "--groups", strconv.Itoa(*groups))
}

func (s stage) start(t testing.TB) { labtest.StartReady(t, s.Lab) }

func (s stage) dial(t testing.TB) *grid.Grid { return labtest.Dial(t, s.Connect) }

// backup runs a subcommand of spacegrid backup against the members.
func (s stage) backup(t testing.TB, args ...string) (string, error) {
	return backup(t, append(args, "--addr", strings.Join(s.Addrs(), ","))...)
}

// backup runs a subcommand of spacegrid backup. Its error has what the command has printed.
func backup(t testing.TB, args ...string) (string, error) {
	out, err := labtest.Run(t.Context(), binarytest.Path(t), append([]string{"backup"}, args...)...)
	return string(out), err
}

func openRepository(t testing.TB, url string) *repo.Repository {
	r, err := location.Opener{Secrets: broker.Secrets{LookupEnv: os.LookupEnv}}.Open(url)
	must(t, err)
	return r
}

// addBackup defines a backup and waits for a snapshot.
func (s stage) addBackup(t testing.TB, url string, flags ...string) {
	_, err := s.backup(t, append([]string{"add", "b", "--to", url}, flags...)...)
	must(t, err)
	_, err = s.backup(t, "now", "b")
	must(t, err)
}

// logs returns the logs of all members.
func (s stage) logs(t testing.TB) (all string) {
	for _, m := range s.Present() {
		b, err := os.ReadFile(m.Process().Log())
		must(t, err)
		all += string(b)
	}
	return all
}
