package cluster

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/internal/replica"
)

// voterDigest is one voter's digest of a partition at a mark.
type voterDigest struct {
	voter replica.ServerID
	known bool // the voter returned a comparable digest
	state [16]byte
}

// digestVerdict is the result of comparing the digests of all voters.
type digestVerdict struct {
	// odd are the replicas that differ from a majority of the voters.
	odd []replica.ServerID
	// torn means that the digests differ and none has a majority.
	torn bool
	// compared is the number of replicas that returned a digest.
	compared int
}

// judge compares the digests of one log position. digests has one element for every voter. Silent
// voters count towards the size of the quorum, so a reachable minority never decides.
func judge(digests []voterDigest) digestVerdict {
	var v digestVerdict
	votes := map[[16]byte]int{}
	for _, o := range digests {
		if o.known {
			votes[o.state]++
			v.compared++
		}
	}
	if len(votes) < 2 {
		return v
	}
	for state, n := range votes {
		if n > len(digests)/2 {
			for _, o := range digests {
				if o.known && o.state != state {
					v.odd = append(v.odd, o.voter)
				}
			}
			slices.SortFunc(v.odd, compareServers)
			return v
		}
	}
	v.torn = true
	return v
}
