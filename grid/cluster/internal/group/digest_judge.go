package group

import (
	"cmp"
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
)

// VoterDigest is one voter's digest of a partition at a mark.
type VoterDigest struct {
	Voter replica.ServerID
	Known bool // the voter returned a comparable digest
	State [16]byte
}

// DigestVerdict is the result of comparing the digests of all voters.
type DigestVerdict struct {
	// Odd are the replicas that differ from a majority of the voters.
	Odd []replica.ServerID
	// Torn means that the digests differ and none has a majority.
	Torn bool
	// Compared is the number of replicas that returned a digest.
	Compared int
}

// Judge compares the digests of one log position. digests has one element for every voter. Silent
// voters count towards the size of the quorum, so a reachable minority never decides.
func Judge(digests []VoterDigest) DigestVerdict {
	var v DigestVerdict
	votes := map[[16]byte]int{}
	for _, o := range digests {
		if o.Known {
			votes[o.State]++
			v.Compared++
		}
	}
	if len(votes) < 2 {
		return v
	}
	for state, n := range votes {
		if n > len(digests)/2 {
			for _, o := range digests {
				if o.Known && o.State != state {
					v.Odd = append(v.Odd, o.Voter)
				}
			}
			slices.SortFunc(v.Odd, CompareServers)
			return v
		}
	}
	v.Torn = true
	return v
}

// CompareServers orders replicas by member, and then by incarnation.
func CompareServers(a, b replica.ServerID) int {
	return cmp.Or(cmp.Compare(a.Member, b.Member), cmp.Compare(a.Incarnation, b.Incarnation))
}
