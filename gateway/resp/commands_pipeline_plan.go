package resp

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/admin/engine"
)

// This file selects the commands of a pipeline that share a commit: see commands_pipeline_commit.go. The selection has
// no side effects. It ends before the first command that it cannot accept, which dispatch then runs or refuses.

const (
	// maxSharedTxns limits the transactions that share a commit, and maxSharedCommands their commands.
	maxSharedTxns     = 128
	maxSharedCommands = 1024
	// maxPlainBetween limits the plain commands between two transactions. More are cheaper in a batch of their own.
	maxPlainBetween = 16
	// maxSharedArgs and maxSharedCommandBytes limit a command other than a script. A larger one may meet limits
	// that depend on its route.
	maxSharedArgs         = 256
	maxSharedCommandBytes = 64 << 10
)

// pipelinedKind says how a pipelinedTxn was sent.
type pipelinedKind uint8

const (
	pipelinedPlain pipelinedKind = iota
	pipelinedScript
	pipelinedMulti
)

// pipelinedTxn is a script, a complete MULTI block or a plain command in a pipeline.
type pipelinedTxn struct {
	kind pipelinedKind
	sent []Command // with MULTI and EXEC
}

// commands returns those that run on the overlay.
func (t pipelinedTxn) commands() []Command {
	if t.kind == pipelinedMulti {
		return t.sent[1 : len(t.sent)-1]
	}
	return t.sent
}

// mayBeginTxn rules out most commands other than MULTI and scripts without a lookup.
func mayBeginTxn(c Command) bool {
	const lowerCase = 0x20
	name := c.Name()
	return len(name) >= len("eval") && (name[1]|lowerCase == 'v' || name[1]|lowerCase == 'u' || name[0]|lowerCase == 'f')
}

// planSharedCommit returns the transactions at the start of a pipeline that can share a commit. The first and the last
// are no plain commands. It returns nil if there are fewer than two.
func (cs *connState) planSharedCommit(pipeline []Command) []pipelinedTxn {
	if len(pipeline) < 2 || !cs.mayShareCommits() {
		return nil
	}
	var txns []pipelinedTxn
	kept := 0
	for rest := pipeline[:min(len(pipeline), maxSharedCommands)]; len(rest) > 0 && len(txns) < maxSharedTxns; {
		t, ok := cs.nextPipelined(rest)
		if !ok || t.kind == pipelinedPlain && (kept == 0 || len(txns)-kept == maxPlainBetween) {
			break
		}
		if txns, rest = append(txns, t), rest[len(t.sent):]; t.kind != pipelinedPlain {
			kept = len(txns)
		}
	}
	if kept < 2 {
		return nil
	}
	return txns[:kept]
}

// mayShareCommits reports whether the state of the connection and its database allow a shared commit. Watched keys
// belong to one transaction, and tracking and stale reads depend on the route of each command.
func (cs *connState) mayShareCommits() bool {
	if !cs.session.Authenticated() || cs.session.Queue != nil || len(cs.watched) > 0 || cs.tracking != nil || cs.readOnly || cs.inSubscriberMode() {
		return false
	}
	if cs.replies >= skipsNext { // the reply of one command is to be left out
		return false
	}
	state := engine.Router(cs.commands.grid).State()
	def, exists := state.Space(databaseName(cs.session.DB()))
	return exists && def.Mode != space.Eventual && state.Level >= space.LevelStructures
}

// nextPipelined returns the transaction or plain command at the start of commands, and whether it can share a commit.
func (cs *connState) nextPipelined(commands []Command) (t pipelinedTxn, ok bool) {
	c := commands[0]
	switch spec, a := cs.resolveShared(c); {
	case spec == nil:
		return t, false
	case spec.isEval():
		return pipelinedTxn{pipelinedScript, commands[:1]}, true
	case spec.Name == "multi":
		return cs.nextMulti(commands)
	default:
		return pipelinedTxn{pipelinedPlain, commands[:1]}, spec.usesKeys() && a.stage != nil && !a.takesSteps(c)
	}
}

// nextMulti is nextPipelined for a MULTI.
func (cs *connState) nextMulti(commands []Command) (t pipelinedTxn, ok bool) {
	limits, bytes := &cs.session.limits, 0
	for i, c := range commands[1:] {
		spec, a := cs.resolveShared(c)
		switch bytes += c.Size() + len(c.Args)*argOverhead; {
		case spec == nil:
			return t, false
		case spec.Name == "exec":
			return pipelinedTxn{pipelinedMulti, commands[:i+2]}, true
		case i >= limits.Queue, bytes > limits.QueueBytes, a.takesSteps(c) && a.onOverlay == nil,
			!spec.usesKeys() && !spec.isEval() && !spec.isStateless():
			return t, false
		}
	}
	return t, false
}

// resolveShared returns the spec and action of a command. The spec is nil if the command would be refused, or is too
// large for a shared commit.
func (cs *connState) resolveShared(c Command) (*Spec, commandAction) {
	spec, _ := cs.commands.table.Resolve(c)
	a, known := cs.commands.actions[spec]
	switch who := cs.login.who; {
	case !known, !spec.isEval() && (len(c.Args) > maxSharedArgs || c.Size() > maxSharedCommandBytes),
		who != nil && a.need.each(spec, c, cs.session.DB(), who.May) != nil:
		return nil, a
	}
	return spec, a
}

// usesKeys reports whether a command reads or writes the keys that it names, in the selected database.
func (s *Spec) usesKeys() bool {
	return (s.Keys.First > 0 || s.Flags&MovableKeys != 0) && s.Flags&(Write|ReadOnly) != 0 && s.Group != Spaces
}

// isStateless reports whether a command neither depends on the keys or the connection, nor changes them.
func (s *Spec) isStateless() bool {
	return slices.Contains([]string{"time", "publish", "spublish", "ping", "echo"}, s.Name)
}
