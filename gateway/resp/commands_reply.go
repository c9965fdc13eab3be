package resp

import "github.com/spacegrid/spacegrid/gateway/resp/internal/protocol"

// CLIENT REPLY. Replies are made and counted as always, and the Writer discards them. Pushes still arrive.

// replyMode says which replies a connection gets.
type replyMode uint8

const (
	repliesOn    replyMode = iota
	repliesOff             // none
	skipsNext              // CLIENT REPLY SKIP is running
	skipsCurrent           // the command after it is running
)

const textReplyInMulti = "ERR CLIENT REPLY cannot change the mode inside MULTI (send it before or after the transaction)"

// clientReply answers CLIENT REPLY outside MULTI.
func clientReply(cs *connState, c Command) bool {
	cs.flush()
	switch mode := c.Args[2]; {
	case isWord(mode, "ON"):
		cs.setReplies(repliesOn)
	case isWord(mode, "OFF"):
		cs.setReplies(repliesOff)
	case !isWord(mode, "SKIP"):
		cs.error(textSyntax)
		return true
	case cs.replies != repliesOff:
		cs.setReplies(skipsNext)
	}
	cs.out.OK()
	return true
}

// queuedClientReply answers CLIENT REPLY inside the reply to EXEC, which must stay complete.
func queuedClientReply(cs *connState, c Command) {
	switch mode := c.Args[2]; {
	case isWord(mode, "ON") && cs.replies == repliesOn:
		cs.out.OK()
	case isWord(mode, "ON"), isWord(mode, "OFF"), isWord(mode, "SKIP"):
		cs.error(textReplyInMulti)
	default:
		cs.error(textSyntax)
	}
}

// setReplies changes the mode. No reply may be pending.
func (cs *connState) setReplies(mode replyMode) {
	cs.replies = mode
	protocol.SetMuted(cs.out, mode != repliesOn)
}

// advanceSkip is called after each command while one is to be skipped.
func (cs *connState) advanceSkip() {
	if cs.replies == skipsNext {
		cs.replies = skipsCurrent
		return
	}
	cs.flush()
	cs.setReplies(repliesOn)
}
