package resp

import (
	"strings"

	"github.com/spacegrid/spacegrid/internal/network/access"
)

// rightScope says which resources a command needs its right on.
type rightScope uint8

const (
	onGrid      rightScope = iota
	onKeys                 // its keys, in the selected database
	onStore                // its first key; the others are read
	onCopy                 // the destination of COPY; its source is read
	onSomeKeys             // any keys of that database that the user may access
	onDatabase             // all keys of that database
	onDatabases            // all keys of all databases
	onSpace                // some keys of the space that its first argument names
	onNamed                // all of that space, or that unit
	onLock                 // the lock that its first argument names
	onRate                 // the rate limit that its first argument names
	onTopics               // its channels or patterns
)

// requiredRight is the right that a command requires in a secured grid. The zero value is always
// denied.
//
// The grid's guard authorizes every operation anyway. The port checks first so that a command is
// rejected as a whole, without affecting the rest of its pipeline, and already when MULTI queues
// it.
type requiredRight struct {
	right access.Right
	on    rightScope
}

// commandNeeds lists every command exactly once, except those of a commandSet.
var commandNeeds = map[requiredRight]string{
	{access.Anyone, onGrid}: `auth hello quit reset`,
	{access.LoggedIn, onGrid}: `echo ping readonly readwrite select time wait role lolwut info multi exec discard unwatch
		client|caching client|getname client|help client|id client|info client|no-evict client|no-touch client|reply
		client|setinfo client|setname client|tracking client|trackinginfo
		command command|count command|docs command|getkeys command|help command|info command|list
		cluster|help cluster|info cluster|keyslot cluster|myid cluster|nodes cluster|shards cluster|slots
		acl|cat acl|genpass acl|help acl|whoami config|get config|help latency|help memory|help module|help module|list xgroup|help xinfo|help
		object|help slowlog|help space.list space.describe
		eval eval_ro evalsha evalsha_ro script|exists script|help script|load
		client|getredir unsubscribe punsubscribe sunsubscribe
		pubsub|channels pubsub|help pubsub|numpat pubsub|numsub pubsub|shardchannels pubsub|shardnumsub`,
	{access.Monitor, onGrid}: `client|list latency|histogram latency|history latency|latest slowlog|get slowlog|len`,
	{access.Operate, onGrid}: `client|kill client|pause client|unblock client|unpause config|resetstat config|set latency|reset slowlog|reset script|flush script|kill`,
	{access.Grant, onGrid}:   `acl|deluser acl|dryrun acl|getuser acl|list acl|load acl|log acl|save acl|setuser acl|users`,

	{access.Read, onKeys}: structureReads + ` get getrange mget strlen exists expiretime pexpiretime pttl touch ttl type watch memory|usage
		object|encoding object|freq object|idletime object|refcount
		hexists hget hgetall hkeys hlen hmget hrandfield hscan hstrlen hvals`,
	{access.Take, onKeys}: structureTakes + ` del getdel unlink`,
	{access.Write, onKeys}: structureWrites + ` append decr decrby getex getset incr incrby incrbyfloat mset msetnx psetex set setex setnx setrange
		expire expireat persist pexpire pexpireat rename renamenx hdel hincrby hincrbyfloat hmset hset hsetnx`,
	{access.Write, onStore}:     structureStores,
	{access.Write, onCopy}:      `copy`,
	{access.Read, onSomeKeys}:   `keys randomkey scan cluster|countkeysinslot`,
	{access.Read, onDatabase}:   `dbsize`,
	{access.Write, onDatabase}:  `flushdb`,
	{access.Write, onDatabases}: `flushall`,

	{access.Read, onSpace}:  `space.read space.query`,
	{access.Take, onSpace}:  `space.take`,
	{access.Write, onSpace}: `space.write space.change`,
	{access.Read, onNamed}:  `space.aggregate space.count space.explain`,
	{access.Take, onNamed}:  `space.claim space.ack space.nack space.extend`,
	{access.Own, onNamed}:   `space.create space.alter space.drop`,
	{access.Call, onNamed}:  `space.call`,

	{access.Read, onLock}:        `space.holders space.leader`,
	{access.Write, onLock}:       `space.lock space.renew space.unlock`,
	{access.Write, onRate}:       `space.allow`,
	{access.Subscribe, onTopics}: `subscribe psubscribe ssubscribe`,
	{access.Publish, onTopics}:   `publish spublish`,
}

func needsByName() map[string]requiredRight {
	needs := map[string]requiredRight{}
	add := func(lists map[requiredRight]string) {
		for n, names := range lists {
			for name := range strings.FieldsSeq(names) {
				needs[name] = n
			}
		}
	}
	add(commandNeeds)
	for _, set := range commandSets() {
		add(set.needs)
	}
	return needs
}

// each calls check for every right that the command requires in database db, and returns the first
// error.
func (n requiredRight) each(spec *Spec, c Command, db int, check func(access.Need) error) (err error) {
	one := access.Need{Right: n.right, For: spec.Name, Name: databaseName(db), Some: n.on == onSomeKeys || n.on == onSpace}
	switch n.on {
	case onGrid:
		one.Name = ""
	case onSpace, onNamed:
		one.Name = string(c.Args[1])
	case onLock:
		one.Name, one.Key = access.LockSpace, c.Args[1]
	case onRate:
		one.Name, one.Key = access.RateSpace, c.Args[1]
	case onCopy:
		if err := check(access.Need{Right: access.Read, Name: one.Name, Key: c.Args[1], For: spec.Name}); err != nil {
			return err
		}
		one.Key = c.Args[2]
		for i := 4; i < len(c.Args); i++ {
			if to, ok := parseDB(c.Args[i]); ok && isWord(c.Args[i-1], "DB") {
				one.Name = databaseName(to)
			}
		}
	case onKeys, onStore:
		var few [4][]byte
		for _, one.Key = range spec.AppendKeys(few[:0], c) {
			if err := check(one); err != nil {
				return err
			}
			if n.on == onStore {
				one.Right = access.Read
			}
		}
		return nil
	case onTopics:
		return eachChannel(n.right, spec, c, check)
	case onDatabases:
		for db := 0; db < Databases && err == nil; db++ {
			err = check(access.Need{Right: n.right, Name: databaseName(db), For: spec.Name})
		}
		return err
	}
	return check(one)
}
