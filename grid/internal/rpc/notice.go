package rpc

import (
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// wantsNotice is a flag in the group ID of a CallSubmit. The reply then begins with a commit notice. Members send it
// to each other from space.LevelOnePhase on.
const wantsNotice control.GroupID = 1 << 17

// CommitNotices lets a leader tell another member, in the reply to its commands, how far the group's log is applied.
// No method blocks.
type CommitNotices interface {
	// Wanted reports whether this member has a replica of a group, and may ask its leader for notices.
	Wanted(g control.GroupID) bool
	// Append appends a notice, if this member leads the group.
	Append(dst []byte, g control.GroupID) []byte
	// Note passes a notice to this member's replica.
	Note(g control.GroupID, notice []byte)
}

// appendNotice appends the beginning of the reply to a CallSubmit for g. notices may be nil.
func appendNotice(dst []byte, notices CommitNotices, g control.GroupID) []byte {
	switch {
	case g&wantsNotice == 0:
		return dst
	case notices == nil:
		return wire.AppendBytes(dst, nil)
	}
	return wire.AppendBytes(dst, notices.Append(nil, g&^wantsNotice))
}

// cutNotice passes on the notice at the beginning of a reply, and returns the rest.
func cutNotice(reply []byte, notices CommitNotices, g control.GroupID) []byte {
	p := wire.NewParser(reply)
	notice := p.Bytes(len(reply))
	if p.Err() != nil {
		return nil
	}
	notices.Note(g, notice)
	return reply[len(reply)-p.Len():]
}
