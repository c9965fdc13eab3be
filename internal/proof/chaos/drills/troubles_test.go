//go:build proof

package drills

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/proof/chaos/lab"
	"github.com/spacegrid/spacegrid/internal/sys/backoff"
	"github.com/spacegrid/spacegrid/internal/sys/ports"
)

var released = flag.String("released", "", "the program of an earlier release")

// troubles bring the alarms about, by their names. The first member is the one that is looked at.
var troubles = map[string]func(*testing.T) trouble{
	"jobs-dead": jobsDead, "jobs-old": jobsOld, "queue-unfit": queueUnfit, "schedule-late": scheduleLate,
	"majority-lost": func(t *testing.T) trouble {
		s := start(t, 3)
		s.Kill(s.Member(1), s.Member(2))
		s.run("rm -r m2/data m3/data")
		s.must(s.StartAll())
		return trouble{s, "cluster", nil}
	},
	"two-clusters": func(t *testing.T) trouble {
		s := start(t, 1)
		at := s.free(2)
		serve := []string{s.Binary(), "serve", "--dir", s.Folder() + "/other", "--resp", "-", "--http", "-", "--listen", at[0], "--gossip", at[1]}
		other := s.beside("other", serve...)
		s.run("spacegrid write default k v --addr " + at[0])
		s.must(other.Stop())
		return trouble{s, "cluster", s.beside("other", append(serve, "--join", s.Member(0).Flag("--gossip"))...).Kill}
	},
	"not-formed": func(t *testing.T) trouble {
		s := plan(t, 3)
		s.must(s.Member(0).Start())
		s.must(s.Member(1).Start())
		return trouble{s, "cluster", func() { s.up() }}
	},
	"partitions-missing": func(t *testing.T) trouble {
		s := plan(t, 3, "--copies", "1")
		s.must(s.StartAll())
		s.must(s.AwaitReady(t.Context()))
		s.fill(100, 10)
		s.run("sleep 2; spacegrid pump flush store")
		s.must(s.StopAll())
		s.run("rm -r m?/data/raft m3/data/store")
		s.must(s.StartAll())
		return trouble{s, "cluster", func() {
			s.must(s.StopAll())
			for _, m := range s.All() {
				s.must(m.Start("--accept-loss"))
			}
			s.must(s.AwaitReady(t.Context()))
		}}
	},
	"no-leader": func(t *testing.T) trouble {
		s := start(t, 3)
		s.Kill(s.Member(1), s.Member(2))
		return trouble{s, "group 1", func() { s.up() }}
	},
	// The same folders go on three times, with another value each time, and each member starts
	// from the store of another of these.
	"replicas-differ": func(t *testing.T) trouble {
		s := start(t, 3, "--groups", "1", "--partitions", "2")
		s.must(s.StopAll())
		s.run("for m in m1 m2 m3; do mv $m/data $m/fork; done")
		for _, m := range s.All() {
			s.run("for m in m1 m2 m3; do cp -a $m/fork $m/data; done")
			s.up().run("spacegrid write default k " + m.Name() + "; sleep 1")
			s.must(s.StopAll())
			s.run(fmt.Sprintf("mv %s/data/store %[1]s/store; rm -r m?/data", m.Name()))
		}
		s.run("for m in m1 m2 m3; do mkdir $m/data; mv $m/store $m/data; done")
		s.up().run("spacegrid status --verify || true")
		return trouble{s, "group 1", func() {
			v, err := s.view(0)
			s.must(err)
			for _, m := range s.All() {
				if m.Name() != v.Groups[1].Leader {
					s.must(m.Stop())
					s.must(m.Wipe())
					s.up()
				}
			}
		}}
	},
	"sink-held-back": func(t *testing.T) trouble {
		s := start(t, 1, "--dir", "", "--partitions", "1")
		s.run("spacegrid sink add shop --kind writer --required --config 'address: " + s.free(1)[0] + "'; sleep 1")
		client, value := s.redis(0), make([]byte, 1<<19)
		for i := 0; i < 2000 && client.Set(t.Context(), "k", value, 0).Err() == nil; i++ {
			value[0]++
		}
		return trouble{s, "sink shop", nil}
	},
	"name-used-twice": func(t *testing.T) trouble {
		s := start(t, 3)
		twin := s.join("m2")
		return trouble{s, "member m2", twin.Kill}
	},
	"member-unreachable": func(t *testing.T) trouble {
		s := start(t, 3)
		s.need(s.Rights().Network, "ip", "nft") // the filter is one of the lab's own network
		s.run(fmt.Sprintf(`nft 'add table inet drill; add chain inet drill arrive { type filter hook input priority 0; }; `+
			`add rule inet drill arrive ip daddr %s tcp dport %d reject with tcp reset'`, s.Member(1).IP(), lab.PortPeer))
		return trouble{s, "member m2", func() { s.run("nft delete table inet drill") }}
	},
	"member-away": func(t *testing.T) trouble {
		s := start(t, 3)
		s.Member(1).Kill()
		return trouble{s, "member m2", func() { s.up() }}
	},
	"disk-full":      func(t *testing.T) trouble { return crowded(t, 130<<20) },
	"disk-filling":   func(t *testing.T) trouble { return crowded(t, 380<<20) },
	"writes-refused": func(t *testing.T) trouble { return crowded(t, 380<<20) },
	"overloaded":     impatientClients,
	"memory-high": func(t *testing.T) trouble {
		t.Setenv("GOMEMLIMIT", "64MiB")
		s := start(t, 1)
		s.fill(128, 1<<19)
		return trouble{s, "member m1", func() {
			t.Setenv("GOMEMLIMIT", "2GiB")
			s.must(s.StopAll())
			s.up()
		}}
	},
	"writes-pending":      withoutMajority,
	"view-stale":          withoutMajority,
	"space-filling":       spaceFilling,
	"collisions-dropped":  collisionsDropped,
	"writes-held":         writesHeld,
	"unit-failing":        unitFailing,
	"unit-unready":        unitUnready,
	"unit-outdated":       unitOutdated,
	"scaling-ineffective": scalingIneffective,
	"unit-no-signal":      unitNoSignal,
	"provisioner-away":    provisionerAway,
	"certificate-trouble": expiring,
	"move-blocked": func(t *testing.T) trouble {
		s := plan(t, 2, "--groups", "1", "--copies", "1")
		s.need(s.Rights().Disk, "ip", "mkfs.ext4", "mount")
		s.must(s.StartAll())
		s.must(s.AwaitReady(t.Context()))
		s.fill(80, 1<<19)
		v, err := s.view(0)
		s.must(err)
		holder, other := s.Member(0), s.Member(1)
		if v.Groups[1].Leader != holder.Name() {
			holder, other = other, holder
		}
		x := s.crowd(other, 100<<20)
		s.run("sleep 2; spacegrid member drain " + holder.Name())
		return x
	},
	"sink-away": func(t *testing.T) trouble {
		s, db := shop(t)
		s.must(db.Stop())
		s.run(anOrder)
		return trouble{s, "sink shop", func() { s.must(db.Restart()) }}
	},
	"sink-refused": func(t *testing.T) trouble {
		s, _ := shop(t)
		s.run(`spacegrid write orders '{"id":"o-2"}'`)
		return trouble{s, "sink shop", func() { s.run(allowNobody) }}
	},
	"reader-waiting": func(t *testing.T) trouble {
		s, db := stock(t)
		s.must(db.Stop())
		return trouble{s, "reader stock", func() { s.must(db.Restart()) }}
	},
	"reader-behind": func(t *testing.T) trouble {
		s, _ := stock(t, "--alarm-lag", "2s")
		s.run(`psql "$SHOP_DSN" -c 'ALTER TABLE stock RENAME note TO remark' -c 'INSERT INTO stock VALUES (2)'`)
		return trouble{s, "reader stock", func() { s.run(`psql "$SHOP_DSN" -c 'ALTER TABLE stock RENAME remark TO note'`) }}
	},
	"reader-refused": func(t *testing.T) trouble {
		s, _ := stock(t)
		s.run(`psql "$SHOP_DSN" -c "UPDATE stock SET note = repeat('x', 2000000)"`)
		return trouble{s, "reader stock", func() { s.run(`psql "$SHOP_DSN" -c "UPDATE stock SET note = 'x'"`) }}
	},
	"constraints-unchecked": func(t *testing.T) trouble {
		s, _ := stock(t)
		s.run(`psql "$SHOP_DSN" -c "CREATE TABLE stays (id int PRIMARY KEY, a int, b int, EXCLUDE USING gist (int4range(a, b) WITH &&))"
			spacegrid reader add stays --config '{dsn: "env:SHOP_DSN", tables: [{table: stays, owner: grid, constraints: true}]}' --wait`)
		return trouble{s, "reader stays", func() {
			s.run(`spacegrid reader alter stays --config '{dsn: "env:SHOP_DSN", tables: [{table: stays, owner: grid, wait: true}]}'`)
		}}
	},
	"query-partial": queryPartial,
	"index-missing": indexMissing,
	"room-refusing": roomRefusing,
	"table-misfit":  tableMisfit,
	"reader-reloaded": func(t *testing.T) trouble {
		s, _ := stock(t)
		s.run(`psql "$SHOP_DSN" -Atc "SELECT 'DROP PUBLICATION ' || pubname FROM pg_publication" | psql "$SHOP_DSN"`)
		return trouble{s, "reader stock", nil}
	},
	"sink-paused": func(t *testing.T) trouble {
		s, _ := shop(t)
		s.run("spacegrid pump pause shop; sleep 1; " + anOrder)
		return trouble{s, "sink shop", nil}
	},
	"sink-behind": func(t *testing.T) trouble {
		s, db := shop(t, "--alarm-lag", "2s")
		conn, err := db.Connect(t.Context(), "postgres")
		s.must(err)
		_, err = conn.Exec(t.Context(), "BEGIN; LOCK orders")
		s.must(err)
		s.run(anOrder)
		return trouble{s, "sink shop", func() { conn.Close(t.Context()) }}
	},
	"replica-behind": func(t *testing.T) trouble { return slowDisk(t, 20*time.Second) },
	"disk-slow":      func(t *testing.T) trouble { return slowDisk(t, 400*time.Millisecond) },
	"copies-short": func(t *testing.T) trouble {
		s := plan(t, 2)
		s.must(s.StartAll())
		return trouble{s, "cluster", func() { s.join("m3", "--dir", t.TempDir()) }}
	},
	"zone-risk": func(t *testing.T) trouble {
		s := plan(t, 3)
		for i, zone := range []string{"a", "b", "b"} {
			s.must(s.Member(i).Start("--zone", zone))
		}
		return trouble{s, "cluster", func() {
			s.must(s.Member(2).Stop())
			s.must(s.Member(2).Start("--zone", "c"))
		}}
	},
	"clocks-apart": func(t *testing.T) trouble {
		s := start(t, 3)
		s.must(s.Member(0).SetClock(time.Minute))
		return trouble{s, "member m1", func() { s.must(s.Member(0).SetClock(0)) }}
	},
	"apply-failed": func(t *testing.T) trouble {
		file := t.TempDir() + "/grid.yaml"
		s := start(t, 1, "--apply", file)
		return trouble{s, "member m1", func() { s.run("echo 'spaces: {orders: {key: id}}' > " + file) }}
	},
	"backup-old": func(t *testing.T) trouble { return trouble{start(t, 1, "--alarm-backup", "24h"), "member m1", nil} },
	"site-sealed": func(t *testing.T) trouble {
		s, dir := withSite(t, "--max-lag 4s")
		s.run(fmt.Sprintf("mv %[1]s %[1]s.away && touch %[1]s", dir))
		s.run("while spacegrid write default k v --timeout 1s; do sleep 0.2; done")
		return trouble{s, "site east", func() { s.run(fmt.Sprintf("rm %[1]s && mv %[1]s.away %[1]s", dir)) }}
	},
	"standby-behind": func(t *testing.T) trouble {
		s, dir := withSite(t, "")
		// A standby that has reported once, and then stopped.
		s.run(fmt.Sprintf(`spacegrid serve --dir %[2]s --site west --standby-of file://%[1]s --resp - --http - &
			until spacegrid site status --json | grep -q applied_lag; do sleep 0.2; done; kill $!`, dir, t.TempDir()))
		s.run("until spacegrid site status --json | grep -q blocks; do sleep 1; done")
		return trouble{s, "site west", func() { s.run("spacegrid site forget west --from file://" + dir) }}
	},
	"versions-differ": func(t *testing.T) trouble {
		s, upgrade := withOlder(t)
		s.await(raisedWithin, func() error {
			v, err := s.view(0)
			if err == nil && (v.Members[2].State != "ready" || v.Members[2].Memory != nil || v.Members[2].Disk != nil) {
				err = fmt.Errorf("the older member is %+v", v.Members[2])
			}
			return err
		})
		return trouble{s, "cluster", upgrade}
	},
	"upgrade-unfinished": func(t *testing.T) trouble {
		s, upgrade := withOlder(t)
		upgrade()
		return trouble{s, "cluster", nil}
	},
}

// withSite starts a primary site that is backed up to a directory.
func withSite(t *testing.T, flags string) (s *stage, dir string) {
	s, dir = start(t, 1), t.TempDir()+"/backup"
	s.run("spacegrid backup add dr --interval 1s --site east --to file://" + dir + " " + flags + " && spacegrid backup now dr")
	return s, dir
}

// crowded leaves so many bytes of a member's disk free. The member may then release about 110 MiB, so
// that must not lift it over the alarm's threshold.
func crowded(t *testing.T, left uint64) trouble {
	s := start(t, 3)
	s.need(s.Rights().Disk, "ip", "mkfs.ext4", "mount")
	return s.crowd(s.Member(1), left)
}

func (s *stage) crowd(m *lab.Member, left uint64) trouble {
	free, _ := folder.Room(nil, m.Dir())
	s.run(fmt.Sprintf("fallocate -l %d %s/ballast", free-left, m.Name()))
	return trouble{s, "member " + m.Name(), func() { s.run("rm " + m.Name() + "/ballast") }}
}

// impatientClients sends more scripts than a member can run, on connections that are closed after 200 ms.
func impatientClients(t *testing.T) trouble {
	s := start(t, 1)
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	var clients sync.WaitGroup
	addr := s.redis(0).Options().Addr
	for range 500 {
		clients.Go(func() {
			c := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: 200 * time.Millisecond, MaxRetries: -1})
			defer c.Close()
			for backoff.Pause(ctx, 50*time.Millisecond) {
				c.Eval(ctx, "for i = 1, 200000 do end", nil)
			}
		})
	}
	t.Cleanup(func() { stop(); clients.Wait() })
	return trouble{s, "member m1", stop}
}

// slowDisk delays the syncs of a follower.
func slowDisk(t *testing.T, by time.Duration) trouble {
	s := start(t, 3, "--groups", "1")
	s.need(s.Rights().Trace, "strace")
	v, err := s.view(0)
	s.must(err)
	m := s.Member(1)
	if v.Groups[1].Leader == m.Name() {
		m = s.Member(2)
	}
	s.trickle()
	tracer := s.beside("strace", "strace", "-f", "-o", os.DevNull, "-p", strconv.Itoa(m.PID()),
		"-e", "trace=fsync,fdatasync", "-e", fmt.Sprint("inject=fsync,fdatasync:delay_exit=", by.Microseconds()))
	return trouble{s, "member " + m.Name(), tracer.Kill}
}

// withOlder returns a cluster whose third member runs an earlier release until upgrade is called.
func withOlder(t *testing.T) (s *stage, upgrade func()) {
	if *released == "" {
		t.Skip("it takes -released")
	}
	s = plan(t, 3)
	m := s.Member(2)
	m.Use(*released)
	return s.up(), func() {
		s.must(m.Stop())
		m.Use(s.Binary())
		s.up()
	}
}

func (s *stage) free(n int) []string {
	addrs, err := ports.Free(s.t.Context(), n)
	s.must(err)
	return addrs
}

// join starts a process that the lab has not planned.
func (s *stage) join(name string, flags ...string) *lab.Process {
	at := s.free(2)
	return s.beside("further-"+name, append([]string{s.Binary(), "serve", "--name", name, "--resp", "-", "--http", "-",
		"--listen", at[0], "--gossip", at[1], "--join", s.Member(0).Flag("--gossip")}, flags...)...)
}

// redis returns a client of a member that repeats nothing.
func (s *stage) redis(member int) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: s.Member(member).Flag("--resp"), MaxRetries: -1, ReadTimeout: 30 * time.Second, DisableIdentity: true, Protocol: 2})
	s.t.Cleanup(func() { c.Close() })
	return c
}

// fill writes so many entries of a size to the default space.
func (s *stage) fill(entries, size int) {
	pipe, value := s.redis(0).Pipeline(), make([]byte, size)
	for i := range entries {
		pipe.Set(s.t.Context(), strconv.Itoa(i), value, 0)
		if pipe.Len()*(size+100) > 1<<18 || i == entries-1 {
			_, err := pipe.Exec(s.t.Context())
			s.must(err)
		}
	}
}
