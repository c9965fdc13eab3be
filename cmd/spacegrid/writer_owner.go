package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/spacegrid/spacegrid/datapump/remote"
	"github.com/spacegrid/spacegrid/internal/disk/store"
)

// checkWriterFolder refuses a member's data directory before anything in it is touched: the
// sink that comes first would replace what the member's store holds.
func checkWriterFolder(dir string) error {
	_, err := os.Stat(filepath.Join(dir, memberLogsDir))
	members := err == nil
	if errors.Is(err, fs.ErrNotExist) {
		// A member that was restored and never started has no logs yet.
		var owner store.Owner
		owner, err = store.OwnerOf(store.Config{Dir: filepath.Join(dir, writerStoreDir)})
		members = owner == store.Member
	}
	if err != nil {
		return fmt.Errorf("data directory %s: %w", dir, err)
	}
	if members {
		return fmt.Errorf("%s is the data directory of a member (start that with spacegrid serve --dir %s, and give the writer its own directory)", dir, dir)
	}
	return nil
}

// feed is the sink whose changes came first, as store.MetaFeed keeps it. Another one has
// watermarks of its own, and needs a folder of its own.
type feed struct {
	Cluster    string `json:"cluster"`
	Sink       string `json:"sink"`
	Partitions int    `json:"partitions"`
}

// String says what it is for those who have confused it with another.
func (f *feed) String() string {
	return fmt.Sprintf("sink %s of cluster %s with %d partitions", f.Sink, f.Cluster, f.Partitions)
}

// writerOwner lets one sink feed a store: the first that comes.
type writerOwner struct {
	store *store.Store
	mu    sync.Mutex // one is admitted at a time
}

func (o *writerOwner) admit(g remote.Greeting) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	offered := feed{Cluster: g.Cluster, Sink: g.Sink, Partitions: g.Partitions}
	b, err := o.store.Meta(store.MetaFeed)
	if errors.Is(err, store.ErrNoMeta) {
		if b, err = json.Marshal(&offered); err != nil {
			return err
		}
		return o.store.SetMeta(store.MetaFeed, b)
	}
	if err != nil {
		return err
	}
	var kept feed
	if err := json.Unmarshal(b, &kept); err != nil {
		return fmt.Errorf("the store does not record which sink it belongs to: %w", err)
	}
	if kept != offered {
		return fmt.Errorf("its directory belongs to %s, not to %s (run another writer, with an empty directory)", &kept, &offered)
	}
	return nil
}
