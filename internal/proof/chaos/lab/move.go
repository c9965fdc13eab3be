package lab

import "slices"

// Vacant returns the numbers of the addresses at which no member runs. Member i starts at address i.
func (l *Lab) Vacant() (numbers []int) {
	for i, a := range l.pool {
		if !slices.ContainsFunc(l.members, func(m *Member) bool { return m.addresses == a && m.Running() }) {
			numbers = append(numbers, i)
		}
	}
	return numbers
}

// Move gives a stopped member another address for its next start. It must not be called concurrently with
// other methods of the lab or its members.
func (l *Lab) Move(m *Member, address int) {
	m.hangUp()
	m.addresses = l.pool[address]
	m.plan(m.Flag("--join"))
}
