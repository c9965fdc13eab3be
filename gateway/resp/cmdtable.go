package resp

import (
	"bytes"
	"slices"
	"strings"
)

// Spec is the metadata of a command.
type Spec struct {
	// Name is in lower case. A subcommand's name includes its container, as in "client|id".
	Name string
	// Arity is the number of arguments, including the name. A negative value -n means at least n.
	Arity int
	Flags Flags
	Keys  KeyRange
	Group Group
	// Since is the Redis version that introduced the command, which clients check. It is empty for
	// Spacegrid's own commands.
	Since string
	// Summary is one sentence.
	Summary string
	// Subcommands makes the command a container of these.
	Subcommands []Spec
}

// Flags are properties of a command.
type Flags uint32

const (
	// Write: may change entries.
	Write Flags = 1 << iota
	// ReadOnly: reads entries and changes none.
	ReadOnly
	// DenyOOM: adds bytes, so it may be refused when memory is short.
	DenyOOM
	// Admin: for operators.
	Admin
	// NoScript: makes no sense within a script.
	NoScript
	// Loading: allowed while the grid loads.
	Loading
	// Stale: allowed on a member that may not answer reads.
	Stale
	// Fast: takes constant or logarithmic time.
	Fast
	// NoAuth: allowed before authentication.
	NoAuth
	// AllowBusy: allowed while a long command runs.
	AllowBusy
	// MovableKeys: where the keys are depends on the arguments.
	MovableKeys
	// SkipSlowLog: omitted from the slow log, because its parts are logged individually.
	SkipSlowLog
	// Dangerous: only in the ACL categories, not among the flags of Redis.
	Dangerous
)

// flagNames holds the Redis name of each flag, in bit order.
var flagNames = [...]string{
	"write", "readonly", "denyoom", "admin", "noscript", "loading", "stale", "fast",
	"no_auth", "allow_busy", "movablekeys", "skip_slowlog",
}

// names returns the Redis names of the flags that are set.
func (f Flags) names() []string {
	var names []string
	if f&onChannels != 0 {
		names = append(names, "pubsub")
	}
	for bit, name := range flagNames {
		if f&(1<<bit) != 0 {
			names = append(names, name)
		}
	}
	if f&blocking != 0 {
		names = append(names, "blocking")
	}
	return names
}

// Group is the section of the documentation that a command belongs to.
type Group string

// The command groups. All except Spaces come from Redis.
const (
	// Connection commands manage the connection: authentication and protocol.
	Connection Group = "connection"
	// ServerGroup commands inspect the member.
	ServerGroup Group = "server"
	// ClusterGroup commands report which members own which slots.
	ClusterGroup Group = "cluster"
	// Generic works on entries of every kind.
	Generic Group = "generic"
	// Strings works on entries that are bytes.
	Strings Group = "string"
	// Hashes works on entries that are fields.
	Hashes Group = "hash"
	// Transactions runs several commands at once, or not at all.
	Transactions Group = "transactions"
	// Spaces holds the SPACE.* commands, which Redis does not have.
	Spaces Group = "space"
)

// KeyRange says which arguments are keys: First, then every Step-th up to Last.
// A negative Last counts from the end, -1 being the last argument. The zero
// KeyRange means none.
type KeyRange struct {
	First, Last, Step int
	// Behind is the keyword that must precede First for the command to have a key. It is empty if
	// no keyword is required.
	Behind string

	search keySearch // 0 for none
}

// AppendKeys appends the command's keys to dst. They share the bytes of c.
func (s *Spec) AppendKeys(dst [][]byte, c Command) [][]byte {
	if s.isEval() {
		keys, _, _ := splitEval(c)
		return append(dst, keys...)
	}
	k := s.Keys
	if k.search != 0 {
		return k.appendSearched(dst, c)
	}
	if k.First == 0 || k.First >= len(c.Args) {
		return dst
	}
	if k.Behind != "" && !strings.EqualFold(string(c.Args[k.First-1]), k.Behind) {
		return dst
	}
	last := k.Last
	if last < 0 {
		last += len(c.Args)
	}
	for i := k.First; i <= min(last, len(c.Args)-1); i += k.Step {
		dst = append(dst, c.Args[i])
	}
	return dst
}

// accepts reports whether the command may have n arguments.
func (s *Spec) accepts(n int) bool {
	if s.Arity < 0 {
		return n >= -s.Arity
	}
	return n == s.Arity
}

// categories returns the ACL categories, derived from flags and group.
func (s *Spec) categories() []string {
	var names []string
	add := func(yes bool, name string) {
		if yes {
			names = append(names, "@"+name)
		}
	}
	container := len(s.Subcommands) > 0 && s.Arity < -1
	add(s.Flags&Write != 0, "write")
	add(s.Flags&ReadOnly != 0, "read")
	add(s.Group == Generic && !container, "keyspace")
	add(!container && slices.Contains(structureGroups, s.Group), strings.ReplaceAll(string(s.Group), "-", ""))
	add(s.Group == hyperLogLogGroup || s.Group == geoGroup, string(s.Group))
	add(s.Group == Strings, "string")
	add(s.Group == Hashes, "hash")
	add(s.Group == Spaces, "space")
	add(s.Flags&onChannels != 0, "pubsub")
	add(s.Flags&Admin != 0, "admin")
	add(s.Flags&Fast != 0, "fast")
	add(s.Flags&Fast == 0, "slow")
	add(s.Flags&blocking != 0, "blocking")
	add(s.Flags&(Admin|Dangerous) != 0, "dangerous")
	add(s.Group == Connection && !container, "connection")
	add(s.Group == Transactions, "transaction")
	add(s.Group == scripting && !container, "scripting")
	return names
}

// Table looks up commands by name. It is immutable and safe for concurrent use.
type Table struct {
	specs  []Spec           // top-level commands, in order of name
	byName map[string]*Spec // subcommands too, by full name
}

// NewTable returns the table of this package's commands. The names of commands that Redis does not
// have start with "space.".
func NewTable() *Table {
	t := &Table{specs: slices.Concat(connectionCommands(), serverCommands(), stringCommands(), keyCommands(), hashCommands(), transactionCommands(), spaceCommands(), pubsubCommands())}
	t.specs = append(t.specs, scriptCommands()...)
	t.specs = append(t.specs, structureCommands()...)
	for _, set := range commandSets() {
		t.specs = append(t.specs, set.specs...)
	}
	slices.SortFunc(t.specs, func(a, b Spec) int { return strings.Compare(a.Name, b.Name) })
	t.byName = make(map[string]*Spec, 2*len(t.specs))
	for i := range t.specs {
		spec := &t.specs[i]
		t.byName[spec.Name] = spec
		for j := range spec.Subcommands {
			t.byName[spec.Subcommands[j].Name] = &spec.Subcommands[j]
		}
	}
	return t
}

// Len returns the number of top-level commands.
func (t *Table) Len() int { return len(t.specs) }

// Specs returns the top-level commands in order of name. The slice belongs to
// the table.
func (t *Table) Specs() []Spec { return t.specs }

// maxCommandName is longer than any full name in the table.
const maxCommandName = 64

// Find returns the command of that name, in any case, or nil. The name of a
// subcommand is "container|subcommand".
func (t *Table) Find(name []byte) *Spec {
	var lower [maxCommandName]byte
	full, ok := appendLower(lower[:0], name)
	if !ok {
		return nil
	}
	return t.byName[string(full)]
}

// Resolve looks up the command or subcommand that c names and checks its arity. If c is invalid,
// spec is nil and refusal is the error reply that Redis would give. A successful lookup does not
// allocate.
func (t *Table) Resolve(c Command) (spec *Spec, refusal string) {
	container, spec := t.lookup(c)
	switch {
	case container == nil:
		return nil, unknownCommand(c)
	case spec == nil:
		return nil, "ERR unknown subcommand '" + quotable(c.Args[1], refusalQuote) + "'. Try " + strings.ToUpper(container.Name) + " HELP."
	case !spec.accepts(len(c.Args)):
		return nil, "ERR wrong number of arguments for '" + spec.Name + "' command" + usage(spec.Name)
	}
	return spec, ""
}

// lookup returns the top-level command and the requested command or subcommand. top is nil for an
// unknown command, and spec is nil for an unknown subcommand.
func (t *Table) lookup(c Command) (top, spec *Spec) {
	var lower [maxCommandName]byte
	full, ok := appendLower(lower[:0], c.Name())
	if !ok || bytes.IndexByte(full, '|') >= 0 {
		return nil, nil
	}
	top = t.byName[string(full)]
	if top == nil || len(top.Subcommands) == 0 || len(c.Args) == 1 {
		return top, top
	}
	full, ok = appendLower(append(full, '|'), c.Args[1])
	if !ok {
		return top, nil
	}
	return top, t.byName[string(full)]
}

// refusalQuote limits the client input that an error quotes, in bytes. It applies once to the
// command name and once to all arguments together.
const refusalQuote = 128

func unknownCommand(c Command) string {
	var args strings.Builder
	for _, arg := range c.Args[1:] {
		if args.Len() >= refusalQuote {
			break
		}
		args.WriteString("'" + quotable(arg, refusalQuote-args.Len()) + "' ")
	}
	return "ERR unknown command '" + quotable(c.Name(), refusalQuote) + "', with args beginning with: " + args.String()
}

// quotable truncates b for quoting in an error. Like Redis, it also stops at a zero byte.
func quotable(b []byte, most int) string {
	b = b[:min(len(b), most)]
	if end := bytes.IndexByte(b, 0); end >= 0 {
		b = b[:end]
	}
	return string(b)
}

// appendLower appends name in lower case. If name is too long to be a command, it appends nothing
// and returns false.
func appendLower(dst, name []byte) ([]byte, bool) {
	if len(dst)+len(name) > maxCommandName {
		return dst, false
	}
	for _, c := range name {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		dst = append(dst, c)
	}
	return dst, true
}
