package scale

import (
	"fmt"
	"math"
	"strconv"
)

const (
	// MaxWidth is the number of partitions from which Commits no longer tells commits apart. Nearly all of those span groups.
	MaxWidth = 8
	// minCommits is the size from which a sample is judged.
	minCommits = 50
	// spanCost is how many commits within a group cost the leaders as much as one across groups, roughly, by bench scale
	// and bench app.
	spanCost = 4
	// minGain is the factor from which more groups are advised.
	minGain = 1.2
)

// Commits is a sample of recent commits.
type Commits struct {
	// Widths counts those within one group by their number of partitions, less one.
	Widths [MaxWidth]float64 `json:"widths"`
	// DrawnWidths counts them again, without the further partitions in which they only write a key that they have not found.
	// If the grid draws such a key, it is in the commit's group.
	DrawnWidths [MaxWidth]float64 `json:"drawn_widths"`
	// Across counts those that have spanned groups.
	Across float64 `json:"across"`
	// Busiest counts those of the partition that is the home of most.
	Busiest float64 `json:"busiest"`
}

// Add adds the sample of another group.
func (c *Commits) Add(o *Commits) {
	for i := range MaxWidth {
		c.Widths[i] += o.Widths[i]
		c.DrawnWidths[i] += o.DrawnWidths[i]
	}
	c.Across, c.Busiest = c.Across+o.Across, max(c.Busiest, o.Busiest)
}

// Halve halves all counts.
func (c *Commits) Halve() {
	for i := range MaxWidth {
		c.Widths[i] /= 2
		c.DrawnWidths[i] /= 2
	}
	c.Across, c.Busiest = c.Across/2, c.Busiest/2
}

// Total returns the number of commits.
func (c *Commits) Total() float64 {
	total := c.Across
	for _, n := range c.Widths {
		total += n
	}
	return total
}

// MoreGroups estimates what more groups would give for the commits, as a sentence for an operator. It is empty if those are too
// few, or if there can be no more groups.
func (s Size) MoreGroups(c *Commits) string {
	groups, total := max(s.wholeGroups(), s.Groups+1), c.Total()
	if total < minCommits || groups > min(s.Partitions, GroupLimit) {
		return ""
	}
	// A partition cannot be divided, so its group gets at least its commits.
	most := total / float64(s.Groups) / max(c.Busiest, 1)
	if most < minGain {
		return fmt.Sprintf("more groups would not help: one partition has %.0f%% of the recent commits", 100*c.Busiest/total)
	}
	// estimate returns the share of commits that would span groups, and the factor by which the leaders could carry more.
	estimate := func(widths *[MaxWidth]float64) (share, gain float64) {
		split, staying := float64(groups)/float64(s.Groups), 0.0
		for further, n := range widths {
			staying += n / math.Pow(split, float64(further))
		}
		share = max(1-staying/total, 0)
		return share, min(split, most) * meanCost(c.Across/total) / meanCost(share)
	}

	with, command := fmt.Sprintf("with %d groups on %d members", groups, max(groups*s.Copies, s.Members)), ""
	if _, err := strconv.Atoi(s.Policy); err == nil || s.Policy == Memory {
		command = ": " + ChooseFewest
	}
	const estimated = "%.0f%% of the recent commits would span groups, and the leaders could carry about %.1f times as many"
	share, gain := estimate(&c.Widths)
	if gain >= minGain {
		return fmt.Sprintf("more groups would help: %s, "+estimated+"%s", with, 100*share, gain, command)
	}
	text := fmt.Sprintf("more groups would not help: %s, "+estimated, with, 100*share, gain)
	if share, gain = estimate(&c.DrawnWidths); gain >= minGain {
		text += fmt.Sprintf("; if all their new keys come from NewUUID or NextID, it is %.0f%% and %.1f times%s", 100*share, gain, command)
	}
	return text
}

// meanCost returns the cost of a commit if a share of all spans groups. One within a group costs 1.
func meanCost(share float64) float64 { return 1 + share*(spanCost-1) }
