package scale

import (
	"fmt"
	"math"
	"strconv"
)

const (
	// ChooseFewest is the command that chooses the policy Fewest.
	ChooseFewest = "spacegrid scale set --groups " + Fewest
	// ChooseMemory is the command that chooses the policy Memory.
	ChooseMemory = "spacegrid scale set --groups " + Memory
	// GroupLimit is the most groups that a cluster grows to.
	GroupLimit = 64
)

// Size is what decides how a cluster uses another member.
type Size struct {
	Policy string // as in Settings.Groups
	// Members counts the active ones.
	Members, Copies, Groups, Partitions int
	// Zoned says that the members are in more than one zone.
	Zoned bool
}

// Fewest returns the number of groups under the policy Fewest or Memory while there is enough memory.
func (s Size) Fewest() int {
	if s.Policy == Memory {
		return 1
	}
	return s.wholeGroups()
}

// wholeGroups returns how many groups can each have members of their own.
func (s Size) wholeGroups() int {
	return max(1, min(s.Members/max(s.Copies, 1), s.Partitions, GroupLimit))
}

// NextMember says what one more member would add, as a sentence for an operator.
func (s Size) NextMember() string {
	const (
		processors = "the next member adds processor time for methods and ports"
		capacity   = "capacity for writes and memory"
	)
	zones := ""
	if s.Zoned {
		zones = ", as far as the zones have equally many members"
	}
	_, err := strconv.Atoi(s.Policy)
	grows := err != nil && s.Groups < min(s.Partitions, GroupLimit)
	missing := (s.Groups+1)*s.Copies - s.Members // for another group under Fewest
	switch {
	case s.Members < s.Copies:
		return fmt.Sprintf("the next member adds a copy of all data, of which there are %d of %d", s.Members, s.Copies)
	case grows && s.Policy != Memory && (s.Policy != Fewest || missing <= 1):
		return "the next member adds a group, and so " + capacity + zones
	case s.Groups*s.Copies > s.Members:
		return processors + ", and takes over some of the data" + zones
	case !grows:
		return processors + "; it holds no data until it replaces a lost member"
	case s.Policy == Memory:
		return processors + "; it holds no data until a member is lost or needs half of its memory"
	}
	return fmt.Sprintf("%s; it holds no data until a member is lost or needs half of its memory; %d more members add a group, and so %s%s",
		processors, missing, capacity, zones)
}

// Percent returns a part of a whole from 0 to 100. Only nothing is 0, and only the whole is 100.
func Percent(part, whole int64) int {
	switch {
	case part <= 0:
		return 0
	case part >= whole:
		return 100
	}
	return min(max(int(math.Round(100*float64(part)/float64(whole))), 1), 99)
}

// Holding describes a Member.Share.
func Holding(percent int) string {
	switch percent {
	case 0:
		return "no data"
	case 100:
		return "all data"
	}
	return fmt.Sprintf("%d%% of the partitions", percent)
}
