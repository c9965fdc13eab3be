package control

import (
	"cmp"
	"math"
	"slices"

	"github.com/spacegrid/spacegrid/grid/space"
)

const (
	// emptyBytes is what a partition weighs beside its content, so that empty ones are spread too.
	emptyBytes = 1 << 20
	// busyLoad is from how many commands per second on the load of a cluster counts.
	busyLoad = 2000
	// worthwhile is the part by which moves must relieve the worst group, and worthwhileBytes
	// by how much at least, if it is for its size.
	worthwhile      = 0.1
	worthwhileBytes = 128 << 20
	// margin is how many times its own weight two groups must differ for a partition to move
	// between them. Above 1, so that noise does not move it back.
	margin = 1.25
	// contentWeight is how many times more groupContent counts than the shares in the choice of a partition.
	contentWeight = 16
)

// Weight is what a partition costs its group.
type Weight struct {
	Bytes int64   `json:"bytes"`
	Load  float64 `json:"load"` // commands per second
	// Stays keeps the partition where it is. If its group is retired, it goes last.
	Stays bool `json:"stays"`
}

// Balance plans the moves that spread the partitions over the first so many groups, by bytes
// and load. weights has one element for each partition. A partition moves once at most, the
// one that helps most first. Moves under way count as done.
func Balance(s *State, groups int, weights []Weight) (moves []PartitionMove) {
	table, share := s.tableAhead(), shares(weights)
	sum, content := make([]float64, groups), contentOf(weights, groups)
	var homeless []int
	for p, g := range table {
		if int(g) > groups {
			homeless = append(homeless, p)
		} else {
			sum[g-1] += share[p]
			content.add(p, int(g)-1, 1)
		}
	}
	lightest := func() int { return slices.Index(sum, slices.Min(sum)) }
	move := func(p, to int) {
		moves = append(moves, PartitionMove{Partition: space.PartitionID(p), From: table[p], To: GroupID(to + 1)})
		table[p] = GroupID(to + 1)
		sum[to] += share[p]
		content.add(p, to, 1)
	}
	slices.SortStableFunc(homeless, func(a, b int) int {
		return cmp.Or(compareBools(weights[a].Stays, weights[b].Stays), cmp.Compare(share[b], share[a]))
	})
	for _, p := range homeless {
		move(p, lightest())
	}
	for {
		to, best, most := lightest(), -1, math.Inf(-1)
		for p, g := range table {
			gap := sum[g-1] - sum[to]
			if gap <= margin*share[p] || g != s.Table[p] || weights[p].Stays {
				continue
			}
			// The gain is what the sum of the squares of the groups' weights falls by.
			if gain := share[p]*(gap-share[p]) + contentWeight*content.gain(p, int(g)-1, to); gain >= most {
				best, most = p, gain
			}
		}
		if best < 0 {
			return moves
		}
		sum[table[best]-1] -= share[best]
		content.add(best, int(table[best])-1, -1)
		move(best, to)
	}
}

// groupContent has the groups' parts of all bytes, and of all load, each by itself. A share adds both to emptyBytes, so by
// shares alone, a new group would get all partitions that are in use, and the old one keep the empty ones.
type groupContent struct {
	ofPartition, ofGroup [][2]float64
}

func contentOf(weights []Weight, groups int) groupContent {
	c := groupContent{make([][2]float64, len(weights)), make([][2]float64, groups)}
	all := total(weights)
	bytes := max(all.Bytes-int64(len(weights))*emptyBytes, 1)
	for p, w := range weights {
		c.ofPartition[p][0] = float64(w.Bytes) / float64(bytes)
		if all.Load >= busyLoad {
			c.ofPartition[p][1] = w.Load / all.Load
		}
	}
	return c
}

// add counts partition p so many times for the group with an index.
func (c groupContent) add(p, group int, times float64) {
	for i, part := range c.ofPartition[p] {
		c.ofGroup[group][i] += times * part
	}
}

// gain returns how much a move lowers the sum of the squares of the groups' parts. It is negative if the move overshoots.
func (c groupContent) gain(p, from, to int) (gain float64) {
	for i, part := range c.ofPartition[p] {
		gain += part * (c.ofGroup[from][i] - c.ofGroup[to][i] - part)
	}
	return gain
}

// tableAhead returns the table as it is when the moves under way are decided.
func (s *State) tableAhead() []GroupID {
	table := slices.Clone(s.Table)
	for _, m := range s.scale.Moves {
		table[m.Partition] = m.To
	}
	return table
}

func total(weights []Weight) (all Weight) {
	for _, w := range weights {
		all.Bytes += w.Bytes + emptyBytes
		all.Load += w.Load
	}
	return all
}

// shares returns each partition's part of all bytes plus its part of all load.
func shares(weights []Weight) []float64 {
	all, share := total(weights), make([]float64, len(weights))
	for p, w := range weights {
		share[p] = float64(w.Bytes+emptyBytes) / float64(all.Bytes)
		if all.Load >= busyLoad {
			share[p] += w.Load / all.Load
		}
	}
	return share
}

// Pays reports whether moves relieve the fullest or the busiest group enough to be made for
// that alone.
func Pays(s *State, weights []Weight, moves []PartitionMove) bool {
	table := s.tableAhead()
	worst := func() (most Weight) {
		var of [GroupLimit + 1]Weight
		for p, g := range table {
			of[g].Bytes += weights[p].Bytes
			of[g].Load += weights[p].Load
			most.Bytes, most.Load = max(most.Bytes, of[g].Bytes), max(most.Load, of[g].Load)
		}
		return most
	}
	before := worst()
	for _, m := range moves {
		table[m.Partition] = m.To
	}
	after := worst()
	return float64(before.Bytes-after.Bytes) >= max(worthwhileBytes, worthwhile*float64(before.Bytes)) ||
		total(weights).Load >= busyLoad && before.Load-after.Load >= worthwhile*before.Load
}

// Hot returns the partitions that alone have clearly more load than one of so many groups should.
func Hot(groups int, weights []Weight) []int {
	hot, all := []int{}, total(weights)
	for p, w := range weights {
		if all.Load >= busyLoad && w.Load > margin*all.Load/float64(groups) {
			hot = append(hot, p)
		}
	}
	return hot
}

// compareBools puts false before true.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}
