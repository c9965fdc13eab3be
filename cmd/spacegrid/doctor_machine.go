package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/server/serve"
	"github.com/spacegrid/spacegrid/internal/status/overview"
	"github.com/spacegrid/spacegrid/internal/sys/fdlimit"
)

// syncTries is how many syncs are timed.
const syncTries = 8

// checkMachine looks at what a member needs of this machine. dir and portBase may be zero.
func checkMachine(ctx context.Context, dir string, portBase int) []finding {
	found := []finding{checkOpenFiles(fdlimit.Limit())}
	if dir != "" {
		dir = nearestExisting(dir)
		found = append(found, checkRoom(dir), checkSync(dir))
	}
	if portBase != 0 {
		found = append(found, checkPorts(ctx, portBase))
	}
	return found
}

// checkOpenFiles compares a limit of open files with what all ports together may take.
func checkOpenFiles(limit int) finding {
	if limit < serve.EnoughFiles {
		return finding{"open files", foundWarning, fmt.Sprintf(
			"the limit is %d, so all ports together accept only about %d clients: raise it to %d to let Redis, HTTP, WebSocket and member connections reach their limits (ulimit -n, LimitNOFILE)",
			limit, limit-fdlimit.Reserve(limit), serve.EnoughFiles)}
	}
	return finding{"open files", foundOK, fmt.Sprintf("%d at most", limit)}
}

// nearestExisting returns a folder, or the one in which it would be made.
func nearestExisting(dir string) string {
	for {
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || filepath.Dir(dir) == dir {
			return dir
		}
		dir = filepath.Dir(dir)
	}
}

func checkRoom(dir string) finding {
	var d overview.Disk
	d.Free, d.Total = folder.Room(nil, dir)
	says := fmt.Sprintf("%s of %s are free in %s", sizeText(d.Free), sizeText(d.Total), dir)
	switch {
	case d.Total == 0:
		return finding{"room", foundWarning, "the file system of " + dir + " does not say"}
	case d.Full():
		return finding{"room", foundGrave, says + ": a member exits when a write fails"}
	case d.Filling():
		return finding{"room", foundWarning, says + ": keep a tenth free"}
	}
	return finding{"room", foundOK, says}
}

func checkSync(dir string) finding {
	took, err := timeSync(dir)
	says := fmt.Sprintf("%s for a write to reach the disk", took.Round(10*time.Microsecond))
	switch {
	case err != nil:
		return finding{"sync", foundGrave, "this user cannot write there: " + err.Error()}
	case took >= overview.SlowSync:
		return finding{"sync", foundWarning, says + ": every client write waits this long"}
	}
	return finding{"sync", foundOK, says}
}

// timeSync returns the mean time of appending a block to a file in dir and syncing it.
func timeSync(dir string) (time.Duration, error) {
	f, err := os.CreateTemp(dir, ".doctor-")
	if err != nil {
		return 0, err
	}
	defer f.Close()
	err = os.Remove(f.Name()) // nothing is left, however this ends
	began := time.Now()
	for i := 0; i < syncTries && err == nil; i++ {
		if _, err = f.Write(make([]byte, 4096)); err == nil {
			err = f.Sync()
		}
	}
	return time.Since(began) / syncTries, err
}

func checkPorts(ctx context.Context, base int) finding {
	var lc net.ListenConfig
	var taken error
	try := func(l io.Closer, err error) {
		if err == nil {
			l.Close()
		} else if taken == nil {
			taken = err
		}
	}
	at := func(i int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(base+i)) }
	for i := range 4 {
		try(lc.Listen(ctx, "tcp", at(i)))
	}
	if try(lc.ListenPacket(ctx, "udp", at(3))); taken != nil {
		return finding{"ports", foundGrave, taken.Error() + ": stop what runs there, or choose another --port-base"}
	}
	return finding{"ports", foundOK, fmt.Sprintf("%d to %d are free on loopback", base, base+3)}
}
