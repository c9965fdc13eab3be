package rpc

import (
	"errors"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
)

// noRoomHint begins the hint of every error that NoRoom returns.
const noRoomHint = "nothing was changed; reads and deletes still work: "

// NoRoom returns the refusal of a write that would grow data beyond a limit, when a short wait cannot help. It is a
// space.CodeFull with a detail, which ports and clients of every release report as out of memory.
func NoRoom(detail, remedy string) error {
	return &space.Error{Code: space.CodeFull, Detail: detail, Hint: noRoomHint + remedy}
}

// IsNoRoom reports whether an error came from NoRoom, also on another member.
func IsNoRoom(err error) bool {
	refused, ok := errors.AsType[*space.Error](err)
	return ok && refused.Code == space.CodeFull && strings.HasPrefix(refused.Hint, noRoomHint)
}
