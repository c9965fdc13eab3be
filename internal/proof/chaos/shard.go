package chaos

import (
	"fmt"
	"strconv"
	"strings"
)

// Shard is every nth pair of a matrix. The labs of one process share its private network, so a matrix runs in
// parallel as one process for each shard. The zero Shard has all pairs.
type Shard struct{ index, count int }

// ParseShard reads "I/N", the Ith of N shards, counted from 1.
func ParseShard(text string) (Shard, error) {
	before, after, _ := strings.Cut(text, "/")
	i, badIndex := strconv.Atoi(before)
	n, badCount := strconv.Atoi(after)
	if badIndex != nil || badCount != nil || i < 1 || i > n {
		return Shard{}, fmt.Errorf("chaos: %q is no shard: write I/N, with I from 1 to N", text)
	}
	return Shard{index: i - 1, count: n}, nil
}

func (s Shard) has(pair int) bool { return s.count == 0 || pair%s.count == s.index }
