package serve

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/spacegrid/spacegrid/datapump"
	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// portBase is the first of a member's four default ports: RESP, HTTP, members,
// gossip.
const portBase = 7379

// defaultDrainDelay is for how long a member beyond loopback serves on with a failing /readyz:
// enough for a load balancer that asks every second or two, and half of the time after which
// Docker kills what it stops.
const defaultDrainDelay = 5 * time.Second

// UsageError is a mistake in the command line.
type UsageError struct{ error }

func usagef(format string, args ...any) error { return UsageError{fmt.Errorf(format, args...)} }

// Flags are those of serve, and of whatever else runs a member.
type Flags struct {
	Config     grid.Config
	durability string
	clock      string
	portBase   int
	insecure   bool
	logLevel   string
	logFormat  string
	applyFile  string
	database   string
	zoneNode   string
	origins    []string
	app        string         // the address for the routes of units; empty: none
	DrainDelay *time.Duration // nil until the flag or complete sets it

	security    security
	backups     backupFlags
	site        siteFlags
	departure   departure
	hosts       []string
	backupEvery time.Duration
	atomicMSET  bool
	masterNames []string
	respPerHost int
	maxMemory   memoryFlag
	groups      groupsFlag
	quotaTexts  []string
	quotas      map[string]admission.Quota
}

// Register gives the flags to a command.
func (f *Flags) Register(c *cobra.Command) {
	p := c.Flags()
	p.StringVar(&f.Config.Name, "name", "", "the member's name, unique and stable; generated once if empty")
	p.StringVar(&f.Config.Dir, "dir", "", "data directory; without one, nothing is persisted")
	p.StringVar(&f.durability, "durability", "", "disk: acknowledge after a majority has synced; memory: after a majority has received the write, so the latest writes are lost if all fail at once (default: disk with --dir)")
	p.Var(&f.maxMemory, "max-memory", "memory limit of the process, such as 4GiB, or off; near it, writes that add data are refused (default: the container's limit, or the machine's memory)")
	p.StringArrayVar(&f.quotaTexts, "quota", nil, "limits of a user, or of an address in an open grid, or of * for each other one, such as '10.0.0.7 requests=100 bytes=1MiB connections=10 timeout=2s' (repeatable)")
	p.StringSliceVar(&f.Config.Join, "join", nil, "gossip addresses of other members")
	p.IntVar(&f.Config.Expect, "expect", 1, "number of members that form the initial cluster")
	p.StringVar(&f.Config.Cluster, "cluster", "", "cluster name, which keeps separate clusters from merging")
	p.StringVar(&f.Config.Zone, "zone", "", "failure domain: members in one zone may fail together")
	p.IntVar(&f.Config.Partitions, "partitions", 0, "number of partitions in a new cluster, which cannot be changed later; 64 if up to eight members form it, or under the policy memory up to eight sets of --copies members (default 256)")
	p.IntVar(&f.Config.Copies, "copies", 0, "replicas per partition in a new cluster (default 3)")
	f.groups = groupsFlag{groups: &f.Config.Groups}
	p.Var(&f.groups, "groups", "raft groups of a new cluster: an `int` that stays fixed, or memory, fewest, prefer-one or auto, as for scale set (default: memory)")
	p.BoolVar(&f.Config.Together, "together", false, "in a new cluster, keep all keys of the space default (Redis database 0) in one partition: faster scripts and transactions, on one leader")
	p.BoolVar(&f.Config.AcceptLoss, "accept-loss", false, "cold start without waiting for missing members; data that only they had is lost")
	p.IntVar(&f.portBase, "port-base", portBase, "first of four ports on loopback: RESP, HTTP, members, gossip")
	p.StringVar(&f.Config.RESP, "resp", "", "address for Redis clients (default from --port-base; - for none)")
	p.IntVar(&f.respPerHost, "resp-per-host", 0, "most Redis connections from one address other than loopback; raise it behind a TCP load balancer (default 256)")
	p.BoolVar(&f.atomicMSET, "atomic-mset", false, "run an MSET over several partitions as a transaction: atomic, but slower and with the limits of MULTI")
	p.StringSliceVar(&f.masterNames, "sentinel-name", nil, "names under which SENTINEL MASTERS lists the grid, for clients such as redis-py (default mymaster)")
	p.StringVar(&f.Config.HTTP, "http", "", "address for HTTP and WebSocket (default from --port-base; - for none)")
	p.StringVar(&f.Config.Listen, "listen", "", "address for members and remote clients (default from --port-base)")
	p.StringVar(&f.Config.Gossip, "gossip", "", "address for membership gossip (default from --port-base)")
	p.StringVar(&f.Config.Advertise, "advertise", "", "host at which members and clients reach this member, if it differs from the listen address; the ports of --port-base then listen on all addresses")
	p.StringSliceVar(&f.origins, "allow-origin", nil, "origins, such as https://shop.example, whose pages may use HTTP and WebSocket")
	p.StringSliceVar(&f.hosts, "allow-host", nil, "host names and addresses, without port, that HTTP accepts and that a secured member's certificate covers (default: any, but only localhost on loopback)")
	p.Func("drain-delay", "`duration` for which a stopping member fails /readyz but keeps serving (default: 5s if HTTP listens beyond loopback, else 0s)", func(s string) error {
		d, err := time.ParseDuration(s)
		f.DrainDelay = &d
		return err
	})
	p.StringVar(&f.Config.Source, "source", "", "source address for connections to other members (default: chosen by the system)")
	p.DurationVar(&f.Config.Alarms.Lag, "alarm-lag", datapump.DefaultAlarmLag, "raise an alarm when a sink's lag exceeds this")
	p.Uint64Var(&f.Config.Alarms.Bytes, "alarm-backlog", datapump.DefaultAlarmBytes, "raise an alarm when a sink's backlog exceeds this many bytes")
	p.DurationVar(&f.Config.Alarms.Away, "alarm-away", datapump.DefaultAlarmAway, "raise an alarm when a sink has been failing for this long")
	p.DurationVar(&f.backupEvery, "alarm-backup", 0, "raise an alarm when the store has not been backed up for this long (default: never)")
	p.StringVar(&f.clock, "clock", "", "file that contains an offset, such as -5s, to apply to the wall clock")
	f.security.register(p)
	f.backups.register(p)
	f.site.register(p)
	f.departure.register(p)
	p.BoolVar(&f.insecure, "insecure", false, "listen beyond loopback without TLS and users")
	p.StringVar(&f.logLevel, "log-level", "info", "debug, info, warn or error")
	p.StringVar(&f.logFormat, "log-format", logText, "text, or json for one object per line")
	p.StringVar(&f.applyFile, "apply", "", "YAML `file` with spaces, users, sinks, backups and scale settings, applied once the cluster is formed and whenever it changes; nothing is pruned")
	p.StringVar(&f.database, "database", "", "where the connection string for the tables of units is: env:NAME or file:PATH; none keeps them as ordinary spaces")
	p.StringVar(&f.zoneNode, "zone-from-node", "", "Kubernetes `node` whose label "+zoneLabel+" is the zone, unless --zone is set")
	if err := p.MarkHidden("clock"); err != nil {
		panic(err) // there is no such flag
	}
}

// complete fills in what follows from other flags, and refuses what cannot work.
func (f *Flags) complete(addresses func() error) error {
	switch f.durability {
	case "":
	case "disk":
		if f.Config.Dir == "" {
			return usagef("durability disk needs a data directory: --dir")
		}
	case "memory":
		f.Config.InMemory = true
	default:
		return usagef("unknown durability %q: disk or memory", f.durability)
	}
	if f.Config.Source != "" && net.ParseIP(f.Config.Source) == nil {
		return usagef("--source %q is not an IP address", f.Config.Source)
	}
	if f.clock != "" {
		var err error
		if f.Config.Wall, err = offsetClock(f.clock); err != nil {
			return usagef("--clock: %v", err)
		}
	}
	if f.Config.Expect < 1 {
		return usagef("--expect %d: a cluster is formed by 1 member or more", f.Config.Expect)
	}
	if err := cmp.Or(f.checkLimits(), f.departure.check(), f.checkDatabase()); err != nil {
		return err
	}
	for _, origin := range f.origins {
		if http.NewCrossOriginProtection().AddTrustedOrigin(origin) != nil {
			return usagef("--allow-origin %q: write it as https://host or http://host:port, without a path", origin)
		}
	}
	for _, host := range f.hosts {
		if strings.ContainsAny(host, ":/") && net.ParseIP(host) == nil {
			return usagef("--allow-host %q: write a name or an address, without scheme and port", host)
		}
	}
	if _, _, err := net.SplitHostPort(f.app); err != nil && f.app != "" {
		return usagef("--app %q is not host:port", f.app)
	}
	if err := addresses(); err != nil {
		return err
	}
	var err error
	if f.quotas, err = parseQuotas(f.quotaTexts, f.Config.Security != nil); err != nil {
		return err
	}
	if f.DrainDelay == nil {
		f.DrainDelay = new(time.Duration)
		for _, addr := range []string{f.Config.HTTP, f.app} {
			if host, _, err := net.SplitHostPort(addr); err == nil && !isLoopback(host) {
				*f.DrainDelay = defaultDrainDelay
			}
		}
	}
	return nil
}

// completeAddresses fills in the four addresses that the member listens on.
func (f *Flags) completeAddresses() error {
	if f.portBase < 1 || f.portBase > 65535-3 {
		return usagef("--port-base %d is out of range", f.portBase)
	}
	host := "127.0.0.1"
	if f.Config.Advertise != "" {
		host = "0.0.0.0"
	}
	var exposed error
	for i, addr := range []*string{&f.Config.RESP, &f.Config.HTTP, &f.Config.Listen, &f.Config.Gossip} {
		switch *addr {
		case "":
			*addr = net.JoinHostPort(host, strconv.Itoa(f.portBase+i))
		case "-":
			if i > 1 {
				return usagef("a member needs addresses for members and gossip")
			}
			*addr = ""
			continue
		}
		if _, _, err := net.SplitHostPort(*addr); err != nil {
			return usagef("address %q is not host:port", *addr)
		}
		exposed = cmp.Or(exposed, CheckExposure(*addr, f.insecure, f.securingAdvice()))
	}
	if err := f.completeSecurity(exposed); err != nil {
		return err
	}
	host, _, _ = net.SplitHostPort(f.Config.Listen) // it was split above
	if f.Config.Advertise == "" && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return fmt.Errorf("--listen %s is every address of this machine: say with --advertise HOST at which one others reach it", f.Config.Listen)
	}
	return nil
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

// CheckExposure rejects a non-loopback address unless insecure is set, because the port would have
// neither TLS nor logins. remedy tells the operator how to enable them.
func CheckExposure(addr string, insecure bool, remedy string) error {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return usagef("address %q is not host:port", addr)
	}
	if isLoopback(host) || insecure {
		return nil
	}
	return usagef("%s is not a loopback address, and there is no TLS and there are no users: %s; or repeat with --insecure if the network is yours alone", addr, remedy)
}
