package resp

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

// Commands about the member, its settings and its users.

func serverActions() map[string]commandAction {
	none := commandAction{local: func(cs *connState, _ Command) { cs.out.Array(0) }}
	return map[string]commandAction{
		"acl|cat":           {local: aclCat},
		"acl|help":          {local: help},
		"acl|whoami":        {local: func(cs *connState, _ Command) { cs.out.BulkString(cs.user()) }},
		"config|get":        {local: configGet},
		"config|help":       {local: help},
		"config|resetstat":  {local: configResetStat},
		"config|set":        {local: configSet},
		"info":              {local: info},
		"latency|help":      {local: help},
		"latency|histogram": {local: latencyHistogram},
		"lolwut":            {local: func(cs *connState, _ Command) { cs.out.Verbatim("txt", "Spacegrid "+cs.commands.config.Version+"\n") }},
		"memory|help":       {local: help},
		"module|help":       {local: help},
		"module|list":       none,
		"object|help":       {local: help},
		"role":              {local: role},
		"slowlog|get":       {local: slowLogGet},
		"slowlog|help":      {local: help},
		"slowlog|len":       {local: func(cs *connState, _ Command) { cs.out.Int(int64(cs.commands.slowLog.Len())) }},
		"slowlog|reset":     {local: func(cs *connState, _ Command) { cs.commands.slowLog.Reset(); cs.out.OK() }},
		"time":              {local: tellTime},
		"wait":              {local: wait},
	}
}

func tellTime(cs *connState, _ Command) {
	now := cs.now()
	cs.out.Array(2)
	cs.out.BulkString(strconv.FormatInt(now.Unix(), 10))
	cs.out.BulkString(strconv.Itoa(now.Nanosecond() / 1000))
}

// role always reports master, because every member accepts writes for every key.
func role(cs *connState, _ Command) {
	cs.out.Array(3)
	cs.out.BulkString("master")
	cs.out.Int(0)
	cs.out.Array(0)
}

// wait replies with the number of followers that are guaranteed to have earlier writes. A write is
// on a quorum of the replicas when it is acknowledged. The state of the other replicas is unknown,
// so WAIT does not block for them. It does block for writes to eventual spaces, which are
// acknowledged earlier, and replies 0 if those are not committed in time.
func wait(cs *connState, c Command) {
	_, ok1 := integer(c.Args[1])
	timeout, ok2 := integer(c.Args[2])
	switch {
	case !ok1:
		cs.error(textNotInteger)
		return
	case !ok2:
		cs.error("ERR timeout is not an integer or out of range")
		return
	case timeout < 0:
		cs.error("ERR timeout is negative")
		return
	case !cs.awaitCommitted(timeout):
		cs.out.Int(0)
		return
	}
	least := -1
	groups := engine.Router(cs.commands.grid).State().Groups
	for i := range groups {
		if n := len(groups[i].Replicas) / 2; least < 0 || n < least {
			least = n
		}
	}
	cs.out.Int(int64(max(least, 0)))
}

// user returns the name of the session's user.
func (cs *connState) user() string {
	if user := cs.session.User(); user != "" {
		return user
	}
	return DefaultUser
}

// in reports whether a command is in an ACL category, given with its @.
func (s *Spec) in(category string) bool { return slices.Contains(s.categories(), category) }

func aclCat(cs *connState, c Command) {
	if len(c.Args) > 3 {
		cs.error(textSyntax)
		return
	}
	var names []string
	table := cs.commands.table
	for i := range table.specs {
		spec := &table.specs[i]
		if len(c.Args) == 3 {
			if spec.in("@" + strings.ToLower(string(c.Args[2]))) {
				names = append(names, spec.Name)
			}
			continue
		}
		for _, category := range spec.categories() {
			names = append(names, category[1:])
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if len(c.Args) == 3 && len(names) == 0 {
		cs.error("ERR Unknown category '" + quotable(c.Args[2], refusalQuote) + "'")
		return
	}
	cs.out.Array(len(names))
	for _, name := range names {
		cs.out.BulkString(name)
	}
}

// userRules is the ACL description of the single user of an unsecured grid, which may use all
// commands and keys.
const userRules = "on ~* &* +@all"

func aclGetUser(cs *connState, c Command) {
	if string(c.Args[2]) != cs.user() {
		cs.out.Null()
		return
	}
	cs.out.Map(6)
	cs.out.BulkString("flags")
	flags := []string{"on"}
	if cs.commands.config.Authenticate == nil {
		flags = append(flags, "nopass")
	}
	cs.out.Set(len(flags))
	for _, flag := range flags {
		cs.out.BulkString(flag)
	}
	cs.out.BulkString("passwords")
	cs.out.Array(0)
	cs.pair("commands", "+@all")
	cs.pair("keys", "~*")
	cs.pair("channels", "&*")
	cs.out.BulkString("selectors")
	cs.out.Array(0)
}

func aclUsers(cs *connState, _ Command) {
	cs.out.Array(1)
	cs.out.BulkString(cs.user())
}

func aclList(cs *connState, _ Command) {
	cs.out.Array(1)
	cs.out.BulkString("user " + cs.user() + " " + userRules)
}

// configSettings holds the values that CONFIG SET has stored. They change what CONFIG GET returns
// and have no other effect.
type configSettings struct {
	mu  sync.Mutex
	set map[string]string
}

// fixedSettings returns the settings that tools query and whose values follow from how the grid
// works. They cannot be changed.
func (h *Commands) fixedSettings() map[string]string {
	return map[string]string{
		"appendonly": "no", "save": "", "databases": strconv.Itoa(Databases),
		"maxclients":      strconv.Itoa(h.maxClients()),
		"cluster-enabled": h.clusterWord("yes", "no"), "port": strconv.Itoa(h.config.Port),
		"proto-max-bulk-len": strconv.Itoa(1 << 20), "dir": "", "dbfilename": "",
		"slaveof": "", "replicaof": "", "requirepass": "", "io-threads": "1",
	}
}

// ignoredSettings returns the settings that test harnesses and tools set, with their initial
// values. They have no effect.
func ignoredSettings() map[string]string {
	return map[string]string{
		"appendfsync": "everysec", "timeout": "0", "tcp-keepalive": "300", "lazyfree-lazy-user-del": "no",
		"lazyfree-lazy-user-flush": "no", "lazyfree-lazy-expire": "no", "lazyfree-lazy-eviction": "no", "lazyfree-lazy-server-del": "no",
		"hash-max-listpack-entries": "128", "hash-max-listpack-value": "64", "hash-max-ziplist-entries": "128", "hash-max-ziplist-value": "64",
		"list-max-listpack-size": "-2", "set-max-intset-entries": "512", "zset-max-listpack-entries": "128", "zset-max-listpack-value": "64",
		"maxmemory-samples": "5", "lfu-log-factor": "10", "lfu-decay-time": "1",
		"activedefrag": "no", "hz": "10", "loglevel": "notice", "client-output-buffer-limit": "",
		"repl-diskless-sync": "no", "stream-node-max-entries": "100", "min-replicas-to-write": "0", "rdbcompression": "yes",
	}
}

func (h *Commands) maxClients() int {
	if server := h.server.Load(); server != nil {
		return server.config.MaxConns
	}
	return 0
}

// allSettings returns the settings that do not depend on the connection, by name.
func (h *Commands) allSettings() map[string]string {
	all := ignoredSettings()
	h.setting.mu.Lock()
	defer h.setting.mu.Unlock()
	maps.Copy(all, h.setting.set)
	maps.Copy(all, h.fixedSettings())
	maps.Copy(all, h.slowLogSettings())
	all[eventsSetting] = h.feed.events().String()
	return all
}

func configGet(cs *connState, c Command) {
	all := cs.commands.allSettings()
	limit, policy := cs.memorySettings()
	all[limitSetting], all[policySetting] = strconv.FormatUint(limit, 10), policy.String()
	var names []string
	for _, pattern := range c.Args[2:] {
		glob := CompileGlob([]byte(strings.ToLower(string(pattern))))
		for name := range all {
			if glob.Match([]byte(name)) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	cs.out.Map(len(names))
	for _, name := range names {
		cs.pair(name, all[name])
	}
}

func configSet(cs *connState, c Command) {
	args := c.Args[2:]
	if len(args)%2 != 0 {
		cs.error("ERR wrong number of arguments for 'config|set' command")
		return
	}
	facts, known := cs.commands.fixedSettings(), ignoredSettings()
	var changes []func()
	var memory memoryChange
	for i := 0; i < len(args); i += 2 {
		name := strings.ToLower(string(args[i]))
		change, reason := cs.commands.slowLogChange(name, args[i+1])
		value, fixed := facts[name]
		ofMemory, wrong := memory.parse(name, string(args[i+1]), cs.commands.grid.Partitions())
		if reason = cmp.Or(reason, wrong); fixed && value != string(args[i+1]) {
			reason = "can't set immutable config"
		}
		if _, ok := parseEventFlags(string(args[i+1])); !ok && name == eventsSetting {
			cs.error(textEventLetters)
			return
		}
		switch _, ignored := known[name]; {
		case reason != "":
			cs.error("ERR CONFIG SET failed (possibly related to argument '" + quotable(args[i], refusalQuote) + "') - " + reason)
			return
		case change != nil:
			changes = append(changes, change)
		case !ignored && !fixed && !ofMemory && name != eventsSetting:
			cs.error("ERR Unknown option or number of arguments for CONFIG SET - '" + quotable(args[i], refusalQuote) + "'")
			return
		}
	}
	if refusal := cs.setMemory(memory); refusal != "" {
		cs.error(refusal)
		return
	}
	for i := 0; i < len(args); i += 2 {
		if !strings.EqualFold(string(args[i]), eventsSetting) {
			continue
		}
		if refusal := cs.setEvents(string(args[i+1])); refusal != "" {
			cs.error(refusal)
			return
		}
	}
	for _, change := range changes {
		change()
	}
	s := &cs.commands.setting
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.set == nil {
		s.set = map[string]string{}
	}
	for i := 0; i < len(args); i += 2 {
		s.set[strings.ToLower(string(args[i]))] = string(args[i+1])
	}
	cs.out.OK()
}
