package pending

import "slices"

// fanout is the number of children of a member. Three levels hold 73 members.
const fanout = 8

// Parent returns the member to which self opens its link, or "" for the root. alive is the members
// that self considers alive, in sorted order. If all members agree on that list, the links form a
// tree, and a write crosses each link once. Anti-entropy covers the times when they do not.
func Parent(self string, alive []string) string {
	i, _ := slices.BinarySearch(alive, self)
	if i == 0 {
		return ""
	}
	return alive[(i-1)/fanout]
}
