package replica

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"
)

// ServerID identifies one replica of a group: a member, and an incarnation that counts how often
// the member has come back without its data. A replica that has lost its state rejoins under the
// next incarnation, so that the group does not rely on what the previous one stored.
type ServerID struct {
	Member      string
	Incarnation uint64
}

// String returns the id as "m1#3", or "" for the zero ServerID.
func (id ServerID) String() string {
	if id == (ServerID{}) {
		return ""
	}
	return id.Member + "#" + strconv.FormatUint(id.Incarnation, 10)
}

// ParseServerID is the inverse of String.
func ParseServerID(s string) (ServerID, error) {
	if s == "" {
		return ServerID{}, nil
	}
	i := strings.LastIndexByte(s, '#')
	if i <= 0 {
		return ServerID{}, fmt.Errorf("replica: server id %.64q: want member#incarnation", s)
	}
	n, err := strconv.ParseUint(s[i+1:], 10, 64)
	if id := (ServerID{s[:i], n}); err == nil && id.String() == s {
		return id, nil
	}
	return ServerID{}, fmt.Errorf("replica: server id %.64q: want member#incarnation", s)
}

// validate rejects an id that the transport could not send.
func (id ServerID) validate() error {
	if id.Member == "" || len(id.String()) > maxName {
		return fmt.Errorf("replica: server id %.64q: a member of 1 to %d bytes is needed", id.String(), maxName-21)
	}
	return nil
}

// Raft requires addresses to be unique within a group, but a member is in the group under two
// incarnations while one replaces the other. So the server id also serves as the raft address, and
// its member part is the Transport's address.

func (id ServerID) raftID() raft.ServerID           { return raft.ServerID(id.String()) }
func (id ServerID) raftAddress() raft.ServerAddress { return raft.ServerAddress(id.String()) }

// serverID is the inverse of raftID. Raft only holds ids that came from raftID.
func serverID(id raft.ServerID) ServerID {
	parsed, err := ParseServerID(string(id))
	if err != nil {
		panic(err)
	}
	return parsed
}
