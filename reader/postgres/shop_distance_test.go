package postgres_test

import (
	"flag"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/server/sinkkinds"
	"github.com/spacegrid/spacegrid/reader/postgres"
)

var distance = flag.Duration("distance", 0, "what TestReaderStartsInFewRoundTrips adds to each round trip")

// The round trips with which a reader of owned tables starts do not depend on the number of partitions.
func TestReaderStartsInFewRoundTrips(t *testing.T) {
	const tables, slack = 20, 150 // a reader and its sink also poll
	trips := map[int]int64{}
	for _, partitions := range []int{4, 64} {
		t.Run(fmt.Sprint("partitions=", partitions), func(t *testing.T) {
			server := postgres.Shared.Server(t)
			s := shopOn(t, server.NewDatabase(t))
			var items []string
			for i := range tables {
				s.sql(fmt.Sprintf("CREATE TABLE t%[1]d (id int PRIMARY KEY, name text, price numeric(8,2)); INSERT INTO t%[1]d VALUES (1)", i))
				items = append(items, fmt.Sprintf("{table: t%d, owner: grid}", i))
			}
			link := newDistantLink(s, server.Address())
			s.connectTo(fmt.Sprintf("%s host=127.0.0.1 port=%d", s.dsn, link.port))
			var err error
			s.g, err = grid.Open(t.Context(), grid.Config{Partitions: partitions, Sinks: sinkkinds.All(""), Readers: sinkkinds.Readers()})
			s.must(err)
			defer s.g.Close()
			began := time.Now()
			s.must(s.g.AddReader(s.bounded(), "shop", sinkkinds.Postgres, "dsn: "+s.from()+"\ntables: ["+strings.Join(items, ", ")+"]"))
			added := time.Since(began)
			s.must(s.g.WaitReader(t.Context(), "shop"))
			trips[partitions] = link.trips.Load()
			t.Logf("added after %v, loaded after %v and %d round trips on all connections", added, time.Since(began), trips[partitions])
			s.commit(`t7 2 {"name":"new"}`)
			s.wantInTable("SELECT count(*) FROM t7", "2")
		})
	}
	if trips[64] > trips[4]+slack {
		t.Errorf("4 partitions take %d round trips, and 64 take %d", trips[4], trips[64])
	}
}

// distantLink is a proxy that counts and delays round trips: the first bytes that a client sends after an answer.
type distantLink struct {
	port  int
	trips atomic.Int64
}

func newDistantLink(s *shop, server string) *distantLink {
	listener, err := new(net.ListenConfig).Listen(s.Context(), "tcp", "127.0.0.1:0")
	s.must(err)
	l := &distantLink{port: listener.Addr().(*net.TCPAddr).Port}
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			upstream, err := new(net.Dialer).DialContext(s.Context(), "tcp", server)
			if err != nil {
				client.Close()
				continue
			}
			var asked atomic.Bool
			wg.Go(func() { relay(client, upstream, func() { asked.Store(false) }) })
			wg.Go(func() {
				relay(upstream, client, func() {
					if !asked.Swap(true) {
						l.trips.Add(1)
						time.Sleep(*distance)
					}
				})
			})
		}
	})
	s.Cleanup(func() { listener.Close(); wg.Wait() })
	return l
}

// relay copies until either side ends, and calls before ahead of each write.
func relay(to io.WriteCloser, from io.Reader, before func()) {
	defer to.Close()
	for buf := make([]byte, 1<<20); ; {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		before()
		if _, err := to.Write(buf[:n]); err != nil {
			return
		}
	}
}
