package chaos

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// returnTime is how long the released build may take to find out that it must not go on.
const returnTime = 30 * time.Second

// returnReasons are what it says then, in the words of each release.
var returnReasons = []string{"format 2 is unknown", "the grid was upgraded"}

// comeBack starts the released build once more on the folder of a member, after the upgrade
// was finished: it has to end by itself, say why, and leave everything as it was. The member
// then goes on with this build.
func (u *upgrade) comeBack(ctx context.Context) error {
	m := u.lab.Member(int(u.Run.Seed % uint64(u.lab.Members())))
	if err := m.Stop(); err != nil {
		return &brokenError{fmt.Errorf("the current build was asked to end: %w", err)}
	}
	before, err := holdings(ctx, m)
	if err != nil {
		return ended(ctx, &invalidError{err})
	}
	m.Use(u.From)
	if err := m.Start(); err != nil {
		return &invalidError{err}
	}
	p := m.Process()
	select {
	case <-p.Ended():
		u.result.TurnedAway++
		u.sayf("%s came back with the released build, which ended by itself", m.Name())
		said := p.Tail()
		if p.Err() == nil || !slices.ContainsFunc(returnReasons, func(why string) bool { return strings.Contains(said, why) }) {
			u.result.violatef("the released build came back after the end of the upgrade, and did not say why it must not go on (%v): %s", p.Err(), said)
		}
	case <-time.After(returnTime):
		u.result.violatef("the released build came back after the end of the upgrade, and goes on")
		m.Kill()
	case <-ctx.Done():
		return ctx.Err()
	}
	after, err := holdings(ctx, m)
	if err != nil {
		return ended(ctx, &brokenError{fmt.Errorf("the released build came back after the end of the upgrade, and what %s has does not read: %w", m.Name(), err)})
	}
	if !reflect.DeepEqual(before, after) {
		u.result.violatef("the released build came back after the end of the upgrade, and has changed what %s has", m.Name())
	}
	m.Use(u.Run.Binary)
	if err := m.Start(); err != nil {
		return &invalidError{err}
	}
	return u.level(ctx, m, current)
}

// held is what a member has that does not run.
type held struct {
	store lab.Content
	files map[string][sha256.Size]byte // all but those of databases, which are written anew at each start
}

func holdings(ctx context.Context, m *lab.Member) (h held, err error) {
	if h.store, err = lab.StoreContent(ctx, m.StoreDir(), upgradePartitions); err != nil {
		return h, err
	}
	h.files = map[string][sha256.Size]byte{}
	databases := []string{"store", "raft/log"}
	folder := os.DirFS(m.Dir())
	err = fs.WalkDir(folder, ".", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case slices.Contains(databases, path):
			return fs.SkipDir
		case !e.Type().IsRegular():
			return nil
		}
		b, err := fs.ReadFile(folder, path)
		h.files[path] = sha256.Sum256(b)
		return err
	})
	return h, err
}
