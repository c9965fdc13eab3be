package access

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Right is a permission. No user has the zero Right, so a request without a row in a permission
// table is denied.
type Right uint8

// The rights. Read to Own are levels on a space, of which each includes those before it.
const (
	Anyone    Right = iota + 1 // without a login
	LoggedIn                   // whatever the user's rules are
	Read                       // read, query, aggregate, watch
	Take                       // take, delete, claim, ack
	Write                      // write, change, renew, clear
	Own                        // create, alter and drop the space
	Call                       // the handlers of a unit
	Subscribe                  // to a channel
	Publish                    // to a channel
	Run                        // attach as a worker of a unit, and so see its callers' requests
	Monitor                    // look at members, sinks and metrics
	Operate                    // change them; includes Monitor
	Grant                      // users, tokens, join tokens
)

var rightWords = map[Right]string{
	Read: "read", Take: "take", Write: "write", Own: "own", Call: "call", Run: "run", Monitor: "monitor", Operate: "operate", Grant: "grant",
	Subscribe: "subscribe", Publish: "publish",
}

// IsLevel reports whether r is a right on a space.
func (r Right) IsLevel() bool { return r >= Read && r <= Own }

const (
	// systemSpaces begins the names of the spaces in which units keep their books. Only a
	// pattern that begins so covers them.
	systemSpaces = "spacegrid."
	// AnswerSpace has the answers to requests with an id, of all users, and the entries that those returned. A level
	// on it counts only together with Grant.
	AnswerSpace = systemSpaces + "answers"
	// unitSpace has the declarations of units. Monitor includes reading it, and Operate owning it.
	unitSpace = systemSpaces + "units"
	// TaskSpace has the state of schedules and watches. Operate includes writing it.
	TaskSpace = systemSpaces + "tasks"
	// RoomSpace has the settings and the progress of waiting rooms. Monitor includes reading it, and Operate writing it.
	RoomSpace = systemSpaces + "rooms"
	// FunctionSpace has the libraries of the Redis port's functions. Operate includes writing it.
	FunctionSpace = systemSpaces + "functions"
	// ScriptSpace has the scripts that clients of the Redis port have loaded.
	ScriptSpace = systemSpaces + "scripts"

	maxRuleBytes = 512
)

// Rule gives one right. Its text is LEVEL:SPACE, LEVEL:SPACE:PREFIX*, call:UNIT, run:UNIT,
// subscribe:CHANNEL, publish:CHANNEL, monitor, operate or grant.
type Rule struct {
	Right  Right
	Name   string // of the space, unit or channel; with a * at its end, of all that begin so
	Prefix string // of the keys; empty: all
}

// Rules add up: there are no denials.
type Rules []Rule

// adminRules are what the word admin stands for.
var adminRules = Rules{{Right: Own, Name: "*"}, {Right: Own, Name: systemSpaces + "*"}, {Right: Call, Name: "*"}, {Right: Operate}, {Right: Grant}}

// ParseRules reads the texts of rules. The word admin stands for all rights.
func ParseRules(texts ...string) (rules Rules, err error) {
	for _, text := range texts {
		if text == "admin" {
			rules = append(rules, adminRules...)
			continue
		}
		var r Rule
		if err := r.UnmarshalText([]byte(text)); err != nil {
			return nil, err
		}
		rules = append(rules, r)
	}
	return rules, nil
}

func (r *Rule) UnmarshalText(b []byte) error {
	text := string(b)
	bad := func(why string) error {
		return invalid(fmt.Sprintf("the rule %.64q %s", text, why), "rules look like read:orders, write:shop*, take:default:job/*, call:tickets, monitor or admin")
	}
	word, rest, named := strings.Cut(text, ":")
	*r = Rule{Name: rest}
	for right, w := range rightWords {
		if w == word {
			r.Right = right
		}
	}
	if name, keys, ok := strings.Cut(rest, ":"); ok && r.Right.IsLevel() {
		r.Name = name
		if r.Prefix, ok = strings.CutSuffix(keys, "*"); !ok {
			return bad("needs a * behind its key prefix")
		}
	}
	switch {
	case len(text) > maxRuleBytes, !utf8.Valid(b), strings.ContainsFunc(text, func(c rune) bool { return c == ' ' || !unicode.IsPrint(c) }):
		return bad(fmt.Sprintf("has more than %d bytes, or a blank", maxRuleBytes))
	case r.Right == 0:
		return bad("names no right")
	case r.Right > Run && named:
		return bad("is for the whole grid and takes no name")
	case r.Right <= Run && r.Name == "":
		return bad("names no space, unit or channel")
	case strings.Contains(r.Name, ","):
		return bad("has a comma: give each rule by itself")
	case strings.Contains(strings.TrimSuffix(r.Name, "*")+r.Prefix, "*"):
		return bad("has a * that is not at the end of a name or prefix")
	case r.Right == Own && r.Prefix != "":
		return bad("has a key prefix, but a space is owned as a whole")
	}
	return nil
}

func (r Rule) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

func (r Rule) String() string {
	text := rightWords[r.Right]
	if r.Name != "" {
		text += ":" + r.Name
	}
	if r.Prefix != "" {
		text += ":" + r.Prefix + "*"
	}
	return text
}

// OnChannels reports whether the rule is about channels.
func (r Rule) OnChannels() bool { return r.Right == Subscribe || r.Right == Publish }

// Names reports whether the rule is about a space or unit, or about all that a pattern names.
func (r *Rule) Names(name string) bool {
	begin, open := strings.CutSuffix(r.Name, "*")
	if !open {
		return name == r.Name
	}
	return strings.HasPrefix(name, begin) && (!r.Right.IsLevel() || len(begin) >= len(systemSpaces) || !strings.HasPrefix(name, systemSpaces))
}

// Need is what a request takes.
type Need struct {
	Right Right
	Name  string // of the space or unit
	Key   []byte // nil: every key of the space
	Some  bool   // any keys of the space will do, or any unit
	For   string // what the request is called, for the audit log
}

// String returns the need in the form of a rule, with no more than the beginning of its key.
func (n Need) String() string {
	if n.Right < Read {
		return "request"
	}
	text := fmt.Sprintf("%.140s", Rule{Right: n.Right, Name: n.Name})
	if n.Key != nil {
		text += fmt.Sprintf(" for the key %.64q", n.Key)
	}
	return text
}

// Allow reports whether a user with these rules has what is needed.
func (rules Rules) Allow(n Need) bool {
	if n.Right.IsLevel() && n.Right > rules.ceiling(n.Name) {
		return false
	}
	for i := range rules {
		if rules[i].allows(&n) {
			return true
		}
	}
	return n.Right == Anyone || n.Right == LoggedIn
}

// ceiling returns the highest level on a space that rules on spaces can give. Some system spaces hold what Grant or
// Operate protects, and access to their entries must not bypass that right.
func (rules Rules) ceiling(space string) Right {
	switch space {
	case AnswerSpace:
		if !slices.Contains(rules, Rule{Right: Grant}) {
			return 0
		}
	case FunctionSpace, ScriptSpace:
		if !slices.Contains(rules, Rule{Right: Operate}) {
			return Read
		}
	case unitSpace: // a rule with its full name delegates the management of units on purpose
		level := Read
		for i := range rules {
			if r := &rules[i]; r.Right == Operate {
				return Own
			} else if r.Right.IsLevel() && r.Name == unitSpace {
				level = max(level, r.Right)
			}
		}
		return level
	}
	return Own
}

func (r *Rule) allows(n *Need) bool {
	switch {
	case n.Right.IsLevel() && r.impliedLevel(n.Name) >= n.Right:
		return true
	case n.Right.IsLevel():
		return r.Right.IsLevel() && r.Right >= n.Right && r.Names(n.Name) &&
			(n.Some || len(n.Key) >= len(r.Prefix) && string(n.Key[:len(r.Prefix)]) == r.Prefix)
	case n.Right == Call:
		return r.Right == Call && n.Name != PortUnit && n.Name != WriteUnit && (n.Some || r.Names(n.Name))
	case n.Right == Run, n.Right == Subscribe, n.Right == Publish:
		// Grant includes it, so that admin does without a rule that older members cannot read.
		return r.Right == Grant || r.Right == n.Right && (n.Some || r.Names(n.Name))
	}
	return r.Right == n.Right || r.Right == Operate && n.Right == Monitor
}

// impliedLevel returns the level on a space that a right on the whole grid includes, or 0.
func (r *Rule) impliedLevel(space string) Right {
	switch {
	case r.Right == Operate && space == unitSpace:
		return Own
	case r.Right == Operate && (space == TaskSpace || space == FunctionSpace || space == RoomSpace):
		return Write
	case r.Right == Monitor && (space == unitSpace || space == RoomSpace):
		return Read
	}
	return 0
}

// Whole returns the highest level that holds for every key of a space, 0 if none does.
func (rules Rules) Whole(space string) (level Right) {
	return min(rules.ceiling(space), rules.named(space))
}

// named returns the highest level that the rules name for every key of a space.
func (rules Rules) named(space string) (level Right) {
	for i := range rules {
		level = max(level, rules[i].impliedLevel(space))
		if r := &rules[i]; r.Right.IsLevel() && r.Prefix == "" && r.Names(space) {
			level = max(level, r.Right)
		}
	}
	return level
}

// Know reports whether a user with these rules may know of a space and its definition.
func (rules Rules) Know(space string) bool {
	return rules.Allow(Need{Right: Read, Name: space, Some: true}) || rules.Allow(Need{Right: Monitor}) ||
		space == AnswerSpace && rules.Allow(Need{Right: Call, Some: true}) || rules.usesReservations(space)
}
