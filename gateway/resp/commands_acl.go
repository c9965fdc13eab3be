package resp

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
	"github.com/spacegrid/spacegrid/internal/network/access"
)

// aclActions returns the commands that manage the users of a secured grid. An unsecured grid has a
// single user.
func aclActions() map[string]commandAction {
	either := func(closed, open func(*connState, Command)) commandAction {
		return commandAction{local: func(cs *connState, c Command) {
			if cs.login.who == nil {
				open(cs, c)
				return
			}
			closed(cs, c)
		}}
	}
	noUsers := func(cs *connState, _ Command) { cs.fail(access.ErrOpen) }
	kept := func(cs *connState, _ Command) { cs.out.OK() } // every change to users is already persisted
	return map[string]commandAction{
		"acl|deluser": either(aclDelUser, noUsers),
		"acl|dryrun":  either(aclDryRun, noUsers),
		"acl|genpass": {local: aclGenPass},
		"acl|getuser": either(aclDescribe, aclGetUser),
		"acl|list":    either(listUsers(aclLine), aclList),
		"acl|load":    either(kept, noUsers),
		"acl|log":     either(aclLog, noUsers),
		"acl|save":    either(kept, noUsers),
		"acl|setuser": either(aclSetUser, noUsers),
		"acl|users":   either(listUsers(func(u *access.User) string { return u.Name }), aclUsers),
	}
}

func aclSetUser(cs *connState, c Command) {
	q, err := parseSetUser(c.Args[3:], databaseName(cs.session.DB()))
	if err == nil {
		q.Name = string(c.Args[2])
		// Older members cannot read rules for channels, and clients send these modifiers by default.
		if rules, reset := channelRules(c.Args[3:]); engine.Router(cs.commands.grid).State().Level >= space.LevelStructures {
			q.Grant, q.RevokeChannels = append(q.Grant, rules...), reset
		}
		_, err = cs.login.who.Administer(cs.ctx, q)
	}
	if err != nil {
		cs.fail(err)
		return
	}
	cs.out.OK()
}

// parseSetUser translates Redis ACL rules into rules on one space. It rejects rules that cannot be
// translated exactly, and never widens them.
func parseSetUser(args [][]byte, database string) (access.Request, error) {
	q := access.Request{Verb: access.PutUser}
	var patterns []string
	var reads, writes bool
	for i, arg := range args {
		switch text, word := string(arg), strings.ToLower(string(arg)); {
		case word == "on", word == "off":
			q.Disabled = new(word == "off")
		case word == "resetpass":
			q.Password, q.AddsPassword = new(""), false
		case strings.HasPrefix(text, ">") && len(text) > 1 && (q.Password == nil || *q.Password == ""):
			q.Password, q.AddsPassword = new(text[1:]), q.Password == nil
		case word == "reset":
			q = access.Request{Verb: access.PutUser, RevokeAll: true, Password: new(""), Disabled: new(true)}
			patterns, reads, writes = nil, false, false
		case word == "resetkeys":
			q.RevokeAll, q.Grant, patterns = true, nil, nil
		case word == "-@all", word == "nocommands":
			q.RevokeAll, q.Grant, reads, writes = true, nil, false, false
		case word == "+@all", word == "allcommands", word == "+@read", word == "+@write":
			reads, writes = reads || word != "+@write", writes || word != "+@read"
		case word == "allkeys":
			patterns = append(patterns, "~*")
		case strings.HasPrefix(word, "~"), strings.HasPrefix(word, "%r~"), strings.HasPrefix(word, "%rw~"):
			patterns = append(patterns, text)
		case strings.HasPrefix(word, "&"), slices.Contains([]string{"allchannels", "resetchannels", "+@pubsub", "+@connection", "+@transaction", "+ping"}, word):
			// See channelRules for the first. Every user has the other commands.
		default:
			rules, err := access.ParseRules(text)
			if err != nil { // Do not quote the modifier: it may be a password.
				return q, fmt.Errorf("modifier %d of ACL SETUSER is not supported: use on, off, one >password, ~prefix*, +@read, +@all, reset, or a rule such as take:jobs", i+1)
			}
			q.Grant = append(q.Grant, rules...)
		}
	}
	if (len(patterns) > 0) != reads || writes && !reads {
		return q, errors.New("ACL SETUSER takes keys and commands together, and write access includes read access: use ~prefix* with +@read or +@all")
	}
	for _, pattern := range patterns {
		mode, keys, _ := strings.Cut(pattern, "~")
		level := "read:"
		if writes && !strings.EqualFold(mode, "%r") {
			level = "write:"
		}
		rules, err := access.ParseRules(level + database + ":" + keys)
		if err != nil || strings.ContainsAny(keys, `?[\`) {
			return q, fmt.Errorf("the pattern '%s' is no prefix: write it as ~orders:*", quotable([]byte(pattern), refusalQuote))
		}
		q.Grant = append(q.Grant, rules...)
	}
	return q, nil
}

func aclDelUser(cs *connState, c Command) {
	var removed int64
	for _, name := range c.Args[2:] {
		switch _, err := cs.login.who.Administer(cs.ctx, access.Request{Verb: access.RemoveUser, Name: string(name)}); {
		case err == nil:
			removed++
		case !isNotFound(err):
			cs.fail(partialError(removed > 0, err))
			return
		}
	}
	cs.out.Int(removed)
}

// users returns the users of the grid. On failure it replies with the error and returns false.
func (cs *connState) users() ([]access.User, bool) {
	a, err := cs.login.who.Administer(cs.ctx, access.Request{Verb: access.List})
	if err != nil {
		cs.fail(err)
	}
	return a.Users, err == nil
}

// withUser calls found if the named user exists, and absent if not.
func (cs *connState) withUser(name []byte, absent func(), found func(*access.User)) {
	users, ok := cs.users()
	if at := slices.IndexFunc(users, func(u access.User) bool { return u.Name == string(name) }); at >= 0 {
		found(&users[at])
	} else if ok {
		absent()
	}
}

func listUsers(line func(*access.User) string) func(*connState, Command) {
	return func(cs *connState, _ Command) {
		if users, ok := cs.users(); ok {
			cs.out.Array(len(users))
			for i := range users {
				cs.out.BulkString(line(&users[i]))
			}
		}
	}
}

func onOrOff(u *access.User) string {
	if u.Disabled {
		return "off"
	}
	return "on"
}

// aclLine describes a user in the syntax of ACL SETUSER.
func aclLine(u *access.User) string {
	words := []string{"user", u.Name, onOrOff(u)}
	for _, r := range u.Rules {
		words = append(words, r.String())
	}
	return strings.Join(words, " ")
}

// aclDescribe replies with a user's rights in the selected database.
func aclDescribe(cs *connState, c Command) {
	cs.withUser(c.Args[2], cs.out.Null, func(u *access.User) {
		commands, keys := "-@all", []string{}
		for _, r := range u.Rules {
			switch {
			case !r.Right.IsLevel() || !r.Names(databaseName(cs.session.DB())):
			case r.Right >= access.Write:
				commands, keys = "+@all", append(keys, "~"+r.Prefix+"*")
			default:
				keys = append(keys, "%R~"+r.Prefix+"*")
			}
		}
		if len(keys) > 0 && commands == "-@all" {
			commands += " +@read"
		}
		cs.out.Map(6)
		cs.out.BulkString("flags")
		cs.out.Set(1)
		cs.out.BulkString(onOrOff(u))
		cs.out.BulkString("passwords")
		cs.out.Array(0)
		cs.pair("commands", commands)
		cs.pair("keys", strings.Join(keys, " "))
		cs.pair("channels", channelPatterns(u.Rules))
		cs.out.BulkString("selectors")
		cs.out.Array(0)
	})
}

func aclDryRun(cs *connState, c Command) {
	tried := Command{Args: c.Args[3:]}
	spec, refusal := cs.commands.table.Resolve(tried)
	if spec == nil {
		cs.error(refusal)
		return
	}
	cs.withUser(c.Args[2], func() { cs.error("ERR User '" + quotable(c.Args[2], refusalQuote) + "' not found") }, func(u *access.User) {
		err := cs.commands.actions[spec].need.each(spec, tried, cs.session.DB(), func(n access.Need) error {
			if u.Rules.Allow(n) {
				return nil
			}
			return fmt.Errorf("user %s has no rule that allows %s", u.Name, n)
		})
		if err != nil {
			cs.out.BulkString(err.Error())
			return
		}
		cs.out.OK()
	})
}

func aclGenPass(cs *connState, c Command) {
	const most = 4096
	bits, ok := int64(256), len(c.Args) == 2
	if len(c.Args) == 3 {
		bits, ok = integer(c.Args[2])
	}
	if !ok || bits < 1 || bits > most {
		cs.error("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096")
		return
	}
	random := make([]byte, (bits+7)/8)
	rand.Read(random)
	cs.out.BulkString(hex.EncodeToString(random)[:(bits+3)/4])
}

// aclLog replies with this member's most recent access denials, from all its ports.
func aclLog(cs *connState, c Command) {
	count, ok := int64(10), len(c.Args) == 2
	if len(c.Args) == 3 {
		if isWord(c.Args[2], "RESET") {
			cs.commands.gate.Refusals(true)
			cs.out.OK()
			return
		}
		count, ok = integer(c.Args[2])
	}
	if !ok || count < 0 {
		cs.error(textSyntax)
		return
	}
	refusals := cs.commands.gate.Refusals(false)
	refusals = refusals[:min(int64(len(refusals)), count)]
	cs.out.Array(len(refusals))
	for _, r := range refusals {
		reason := "command"
		if r.What == "login" {
			reason = "auth"
		}
		cs.out.Map(7)
		cs.out.BulkString("count")
		cs.out.Int(1)
		cs.pair("reason", reason)
		cs.pair("context", "toplevel")
		cs.pair("object", r.What)
		cs.pair("username", r.User)
		cs.pair("age-seconds", strconv.FormatFloat(time.Since(r.At).Seconds(), 'f', 3, 64))
		cs.pair("client-info", "addr="+r.Addr+" name="+r.Door+" user="+r.User)
	}
}
