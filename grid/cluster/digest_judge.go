package cluster

import (
	"slices"

	"github.com/spacegrid/spacegrid/grid/replica"
)

// voterDigest is what one voter says of the state of a partition at a mark.
type voterDigest struct {
	voter replica.ServerID
	known bool // it has said something that can be compared
	state [16]byte
}

// digestVerdict is what the digests of all voters of a group come to.
type digestVerdict struct {
	// odd are the replicas against which a majority of the voters agrees.
	odd []replica.ServerID
	// torn says that there are two states at least and no majority for any.
	torn bool
	// compared is how many replicas said something.
	compared int
}

// judge compares the states of replicas at one place of the log. digests has one
// element for every voter: who says nothing counts as a vote for no state, so that
// a minority that can be reached never decides.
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
