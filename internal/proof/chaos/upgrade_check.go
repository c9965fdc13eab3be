package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
)

// What the released build takes at most. These are its limits, not those of this build: they
// stay as they are for as long as a cluster may go back to it.
const (
	releasedKey   = 1024
	releasedValue = 1 << 20
	releasedName  = 128
	releasedIndex = 16
)

// earlyKeys is how many keys of a length are tried, so that some meet leaders of either
// build.
const earlyKeys = 8

// early is what the released build refuses. A member that takes it while the others can
// still be of that build parts from them. ask makes a request that nobody has made before,
// by its number. A later build adds a line for whatever it can do and they cannot.
var early = []struct {
	what  string
	times int
	ask   func(ctx context.Context, g *grid.Grid, n int) error
}{
	{"a key that is one byte too long", earlyKeys, func(ctx context.Context, g *grid.Grid, n int) error { return writeLong(ctx, g, n, releasedKey+1, 1) }},
	{"a key that is half too long", earlyKeys, func(ctx context.Context, g *grid.Grid, n int) error {
		return writeLong(ctx, g, n, releasedKey*3/2, 1)
	}},
	{"a value that is one byte too long", 1, func(ctx context.Context, g *grid.Grid, n int) error {
		return writeLong(ctx, g, n, releasedKey, releasedValue+1)
	}},
	{"a space whose name is too long", 1, func(ctx context.Context, g *grid.Grid, n int) error {
		_, err := g.CreateSpace(ctx, space.Definition{Name: long(n, releasedName+1)})
		return err
	}},
	{"a space with too many indexes", 1, func(ctx context.Context, g *grid.Grid, n int) error {
		def := space.Definition{Name: fmt.Sprintf("chaos-indexes-%d", n)}
		for i := range releasedIndex + 1 {
			name := fmt.Sprintf("f%d", i)
			def.Indexes = append(def.Indexes, space.Index{Name: name, Fields: []string{name}})
		}
		_, err := g.CreateSpace(ctx, def)
		return err
	}},
	{"a space with a numbered field", earlyKeys, func(ctx context.Context, g *grid.Grid, n int) error {
		if g.Router().State().Level >= space.LevelFields {
			return errors.New("chaos: not asked: the released members have agreed on numbered fields")
		}
		_, err := g.CreateSpace(ctx, space.Definition{Name: fmt.Sprintf("chaos-field-%d", n), Extra: []byte{1, 0}})
		return err
	}},
}

// long returns a text of so many bytes that no other number has.
func long(n, size int) string {
	text := fmt.Sprintf("%d-", n)
	return text + strings.Repeat("x", size-len(text))
}

func writeLong(ctx context.Context, g *grid.Grid, n, key, value int) error {
	def, err := g.Describe(ctx, grid.DefaultSpace)
	if err != nil {
		return err
	}
	b := g.NewBatch()
	at := b.Do(space.Op{Code: space.OpWrite, Space: def.ID, Key: []byte(long(n, key)), Kind: grid.Bytes, Value: make([]byte, value)})
	if err := g.Run(ctx, b); err != nil {
		return err
	}
	_, err = b.Result(at)
	return err
}

// tooEarly asks for everything that the released build refuses, and wants it refused.
func (u *upgrade) tooEarly(ctx context.Context) error {
	if u.result.Finish == finishedWord {
		return nil
	}
	g, err := u.lab.Connect(ctx)
	if err != nil {
		return ended(ctx, &brokenError{fmt.Errorf("a client of this build cannot connect: %w", err)})
	}
	defer func() { _ = g.Close() }() // a remote handle: nothing is lost with it
	for _, e := range early {
		taken := 0
		for i := range e.times {
			asking, cancel := context.WithTimeout(ctx, patience)
			if e.ask(asking, g, u.looks*earlyKeys+i) == nil {
				taken++
			}
			cancel()
		}
		if taken > 0 {
			u.result.violatef("%s is taken, and the released build refuses it (%d of %d times)", e.what, taken, e.times)
		}
	}
	if f := newestFormat(u.folders()); f > u.format {
		u.result.violatef("the files of a database are in format %d, and those of the released build in %d", f, u.format)
	}
	if u.mixed() && !u.abreast {
		if out, _, err := u.users.run(ctx, current, u.lab.Addrs(), "upgrade", "finish"); err == nil {
			u.result.violatef("the upgrade could be finished while members of the released build run: %s", out)
		}
	}
	return ctx.Err()
}

// knowNewestLevel reports whether the members' program knows the highest level of this one. One that
// cannot be asked is older than levels are.
func (u *upgrade) knowNewestLevel(ctx context.Context) bool {
	out, _, err := u.users.run(ctx, released, u.lab.Addrs(), "upgrade", "status")
	var status struct {
		Newest space.Level `json:"newest"`
	}
	return err == nil && json.Unmarshal(out, &status) == nil && status.Newest >= space.NewestLevel
}

// verifyTime is for how long a comparison is repeated that did not come to its end.
const verifyTime = time.Minute

// compared is what the program says of the replicas of a partition.
type compared struct {
	Partition int    `json:"partition"`
	Result    string `json:"result"`
	Reason    string `json:"reason"`
}

// compare has the members compare their replicas, as a user would. Under load some cannot
// be compared; with all it repeats until each could.
func (u *upgrade) compare(ctx context.Context, all bool) error {
	err := lab.Poll(ctx, verifyTime, "compare replicas", func(ctx context.Context) error {
		out, _, err := u.users.run(ctx, current, u.lab.Addrs(), "status", "--verify")
		var members []struct {
			Answer []compared `json:"answer"`
		}
		if jerr := json.Unmarshal(out, &members); jerr != nil && all {
			return errors.Join(err, jerr) // differences are an error too, with an answer
		}
		total, equal, left := 0, 0, ""
		for _, m := range members {
			for _, p := range m.Answer {
				total++
				switch p.Result {
				case "equal":
					equal++
				case "not compared":
					left = fmt.Sprintf("partition %d: %s", p.Partition, p.Reason)
				default:
					u.result.DigestsEqual = false
					u.result.complainf("the replicas of partition %d: %s %s", p.Partition, p.Result, p.Reason)
				}
			}
		}
		if all {
			u.result.Partitions, u.result.PartitionsEqual = total, equal
		}
		if total == 0 && all {
			return fmt.Errorf("no partition was compared: %w", err)
		}
		if all && left != "" && u.result.DigestsEqual {
			return errors.New(left)
		}
		return nil
	})
	if err != nil {
		return ended(ctx, &brokenError{err})
	}
	return u.mended(ctx)
}

// mended looks whether members have replaced replicas that differed, since that makes them
// equal again.
func (u *upgrade) mended(ctx context.Context) error {
	for _, m := range u.lab.All() {
		var s struct {
			Groups []struct {
				Group  int    `json:"group"`
				Mended uint64 `json:"mended"`
			} `json:"groups"`
		}
		if err := m.Ask(ctx, "status", &s); err != nil {
			return ended(ctx, &brokenError{fmt.Errorf("member %s: %w", m.Name(), err)})
		}
		for _, g := range s.Groups {
			if g.Mended > 0 && u.result.DigestsEqual {
				u.result.DigestsEqual = false
				u.result.complainf("group %d had a replica that differed, and has another one", g.Group)
			}
		}
	}
	return nil
}

// finishTries is how often the program may name another command before an upgrade is
// finished.
const finishTries = 60

// finishUpgrade ends the upgrade as an operator does, under load: with the commands that the program
// names, until it names none. A program without them has nothing to finish.
func (u *upgrade) finishUpgrade(ctx context.Context) error {
	u.result.Finish = nothingWord
	for range finishTries {
		out, code, err := u.users.run(ctx, current, u.lab.Addrs(), "upgrade", "status")
		if code == usageStatus {
			return nil
		}
		var status struct {
			Next string `json:"next"`
		}
		if err = errors.Join(err, json.Unmarshal(out, &status)); err != nil {
			return ended(ctx, &brokenError{fmt.Errorf("upgrade status: %w", err)})
		}
		if status.Next == "" {
			if u.result.Finish == nothingWord {
				return nil
			}
			if err := u.comeBack(ctx); err != nil {
				return ended(ctx, err)
			}
			return u.look(ctx)
		}
		if status.Next != finishCommand {
			if err := rest(ctx, time.Second); err != nil {
				return err
			}
			continue
		}
		if out, _, err = u.users.run(ctx, current, u.lab.Addrs(), "upgrade", "finish"); err != nil {
			return ended(ctx, &brokenError{fmt.Errorf("upgrade finish: %w", err)})
		}
		u.sayf("the upgrade is finished: %s", bytes.TrimSpace(out))
		u.result.Finish = finishedWord
	}
	return &brokenError{errors.New("all members have this build, and upgrade status still says that something is missing")}
}

// finishCommand is what upgrade status names when every member has the newer build.
const finishCommand = "spacegrid upgrade finish"

// finish makes the final reads, and compares replicas, stores and folders.
func (u *upgrade) finish(ctx context.Context) error {
	u.sayf("the load is over")
	finishing, cancel := context.WithTimeout(ctx, 2*finishTime)
	defer cancel()
	errs := make(chan error, len(u.Workloads))
	for i, w := range u.Workloads {
		go func() { errs <- w.Finish(finishing, u.lab, u.history[i]) }()
	}
	var err error
	for range u.Workloads {
		err = errors.Join(err, <-errs)
	}
	if err != nil {
		return ended(ctx, &brokenError{fmt.Errorf("final reads: %w", err)})
	}
	u.read = true
	if err := u.users.end(finishing, u.result); err != nil {
		return ended(ctx, err)
	}
	if err := u.lab.AwaitSettled(finishing); err != nil {
		return ended(ctx, &brokenError{err})
	}
	if err := u.compare(finishing, true); err != nil {
		return err
	}
	rows, differ, err := compareStores(finishing, u.lab)
	u.result.StoreRows, u.result.StoreDiffers = rows, differ
	return err
}

// aside counts the folders that members have set aside as damaged.
func aside(folders []string) (n int) {
	for _, dir := range folders {
		// The pattern is a good one, which is all that Glob finds fault with.
		found, _ := filepath.Glob(filepath.Join(dir, "*.damaged-*"))
		n += len(found)
	}
	return n
}

// formatMark begins the name of the file by which a database says in which format its files
// are. The name ends with the number.
const formatMark = "marker.format-version."

// newestFormat returns the highest format of all databases in some folders: one that the
// released build does not know keeps a member from going back to it.
func newestFormat(folders []string) (highest int) {
	for _, dir := range folders {
		// What goes away meanwhile does not count.
		_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
			if name := filepath.Base(path); strings.HasPrefix(name, formatMark) {
				if n, err := strconv.Atoi(name[strings.LastIndexByte(name, '.')+1:]); err == nil {
					highest = max(highest, n)
				}
			}
			return nil
		})
	}
	return highest
}

// folders are those of the members.
func (u *upgrade) folders() (all []string) {
	for _, m := range u.lab.All() {
		all = append(all, m.Dir())
	}
	return all
}
