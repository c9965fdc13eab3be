package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/spacegrid/spacegrid/internal/connect/pgtable"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

const (
	// maxConns limits the connections for look-ups and the catalog. A snapshot and the replication
	// stream have one more each.
	maxConns       = 4
	connectTimeout = 10 * time.Second
	// queryTimeout limits a look-up, and a query of the catalog while following.
	queryTimeout = 30 * time.Second
	// closeTimeout limits the wait for a server that does not take the end of a session.
	closeTimeout = time.Second
	// recheckEvery is the interval at which the catalog is read for what its stamps do not show, such as the rights of a role.
	recheckEvery = time.Minute
)

// Kind returns the kind of source that member programs register. loadDSN resolves env:NAME or
// file:path to a connection string.
func Kind(loadDSN func(from string) (string, error)) source.Kind {
	return source.Kind{
		Tables:    listTables,
		WriteBack: writeBack,
		Open: func(s source.Settings) (source.Source, error) {
			c, err := parseConfig(s.Config)
			if err != nil {
				return nil, err
			}
			dsn, err := loadDSN(c.DSN)
			if err != nil {
				return nil, err
			}
			var previous *config
			if s.Previous != "" {
				if previous, err = parseConfig(s.Previous); err != nil {
					return nil, err
				}
			}
			db, err := open(dsn, c, s)
			if err != nil {
				return nil, err
			}
			db.previous = previous
			return db, nil
		},
	}
}

func listTables(text string) ([]source.Table, error) {
	c, err := parseConfig(text)
	if err != nil {
		return nil, err
	}
	tables := make([]source.Table, len(c.Tables))
	for i, t := range c.Tables {
		tables[i] = source.Table{Name: t.Table, Space: t.Space, Owner: t.Owner, OnMiss: t.Load == loadOnMiss, Lease: t.Lease, Follow: t.Follow, Constraints: t.Constraints}
		tables[i].Where, tables[i].Wait, tables[i].Accept, tables[i].Routing = t.Where, t.Wait, t.Accept, t.Routing
		tables[i].Omits, tables[i].NewRowsOnly, tables[i].KeepFor = len(t.Omit) > 0, t.newRowsOnly(), t.KeepFor
		tables[i].LocalReads = t.LocalReads
		if t.shared() {
			tables[i].Owner, tables[i].Shared, tables[i].Counters = source.OwnerGrid, true, t.counters
		}
	}
	return tables, nil
}

// database implements source.Source. It keeps no progress, only connections and cached descriptions.
type database struct {
	config *config
	// previous is nil unless config is checked as an alteration.
	previous *config
	name     string // of the reader, and of its sink
	slot     string // also the name of the publication, unless the settings give one
	pool     *pgxpool.Pool
	logger   *slog.Logger
	// interval is statusInterval, except in tests.
	interval time.Duration
	// described caches each table's description until its columns change.
	described []atomic.Pointer[table]
	// limits has a knownLimits for the index of each table that Limits has read.
	limits sync.Map
	// warmed guards describeAll.
	warmed sync.Once
	// standings is the poll of the sink's watermarks. Its query owns verbatim.
	standings *sharedPoll[*source.Standings]
	verbatim  verbatimRules
	// stamps is the poll for changes. Its query owns catalog.
	stamps  *sharedPoll[source.Stamps]
	catalog catalogStamp
	// publishedAt is the stamp of the catalog at which the publication was last found to have all tables.
	publishedAt atomic.Value
}

// open does not connect. Its errors do not repeat the connection string.
func open(dsn string, c *config, s source.Settings) (*database, error) {
	pc, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		return nil, errors.New("the connection string cannot be read; it is a URL postgres://user@host/database, or words such as host=… dbname=…")
	}
	pc.MaxConns = maxConns
	cc := pc.ConnConfig
	cc.ConnectTimeout = cmp.Or(cc.ConnectTimeout, connectTimeout)
	cc.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe // named statements do not survive a pooler
	cc.RuntimeParams["application_name"] = cmp.Or(cc.RuntimeParams["application_name"], "spacegrid reader "+s.Name)
	cc.RuntimeParams["client_encoding"] = "UTF8"
	pool, err := pgxpool.NewWithConfig(context.Background(), pc)
	if err != nil {
		return nil, err
	}
	return &database{
		config: c, name: s.Name, slot: slotName(s.Cluster, cmp.Or(cc.Database, cc.User), s.Name), pool: pool, interval: statusInterval,
		logger: cmp.Or(s.Logger, slog.New(slog.DiscardHandler)), described: make([]atomic.Pointer[table], len(c.Tables)),
		standings: newSharedPoll[*source.Standings](), stamps: newSharedPoll[source.Stamps](),
	}, nil
}

// slotName returns a name that shows the reader's. Slots allow only lower-case letters, digits and
// _, and their names are shared by all databases of a server, so a checksum tells the rest apart.
func slotName(cluster, database, reader string) string {
	sum := crc32.ChecksumIEEE([]byte(cluster + "\x00" + database + "\x00" + reader))
	return fmt.Sprintf("spacegrid_%.40s_%08x", strings.ToLower(pgtable.Identifier(reader)), sum)
}

func (db *database) publication() string { return cmp.Or(db.config.Publication, db.slot) }

// connectReplication opens a session for the replication protocol.
func (db *database) connectReplication(ctx context.Context) (*pgconn.PgConn, error) {
	c := db.pool.Config().ConnConfig.Config
	maps.Copy(c.RuntimeParams, pgtable.Settings)
	c.RuntimeParams["replication"] = "database"
	c.RuntimeParams["wal_sender_timeout"] = senderTimeout
	conn, err := pgconn.ConnectConfig(ctx, &c)
	if err != nil {
		return nil, fmt.Errorf("open a replication connection: %w", err)
	}
	// Creating a slot and decoding run in transactions. The server's version is known only now.
	if err := conn.Exec(ctx, "SELECT "+pgtable.NoTimeouts(conn, false)).Close(); err != nil {
		disconnect(conn)
		return nil, fmt.Errorf("turn off the timeouts of a replication connection: %w", err)
	}
	return conn, nil
}

// Close implements source.Source.
func (db *database) Close() error {
	db.pool.Close()
	return nil
}

// disconnect ends a session, and with it its transaction.
func disconnect(conn *pgconn.PgConn) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = conn.Close(ctx) // the socket is closed in any case
}

// beginReading returns the statement that prepares a transaction for reading rows. Without
// row_security, a policy makes a query fail instead of hiding rows that replication would send.
func beginReading(conn *pgconn.PgConn) string {
	return pgtable.SetLocal() + `, set_config('transaction_read_only', 'on', true), set_config('row_security', 'off', true), ` + pgtable.NoTimeouts(conn, true)
}

// sqlState returns the SQLSTATE of an error from the server, or "".
func sqlState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

func quote(name string) string { return pgx.Identifier{name}.Sanitize() }

func positionLost(format string, args ...any) error {
	return fmt.Errorf("%w: %s", source.ErrPositionLost, fmt.Sprintf(format, args...))
}
