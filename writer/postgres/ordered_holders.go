package postgres

import "slices"

// Postponing finds an order of steps by trial and error. That takes a pass over the waiting steps for each one that succeeds if
// they form a chain, as when a list is renumbered from its wrong end. So a long transaction is first sorted topologically.

// fewSteps is the number of steps up to which trial and error alone is cheap.
const fewSteps = 16

// afterHolders returns steps in which each write follows the step that frees the unique values that it takes. The others keep
// their order, and writes that wait for each other come last.
func (o *orderedSession) afterHolders(steps []step) ([]step, error) {
	if len(steps) <= fewSteps || slices.ContainsFunc(steps, func(s step) bool { return s.kind == stepRefused }) {
		return steps, nil
	}

	var all []*bundle
	byEntry, rows := map[entryID]*bundle{}, make([]*bundle, len(steps))
	for i := range steps {
		id := steps[i].id()
		if byEntry[id] == nil {
			byEntry[id] = new(bundle)
			all = append(all, byEntry[id])
		}
		rows[i] = byEntry[id]
		rows[i].items = append(rows[i].items, steps[i].item)
	}
	for _, t := range (&round{session: o.session, known: o.known}).outcomes(all) {
		if err := t.findHolders(o.session, onlyImmediate); err != nil {
			return nil, err
		}
	}
	return sortByNeeds(steps, rows), nil
}

// sortByNeeds is Kahn's algorithm. rows has the bundle of each step's row, which gives up its values with its first step.
func sortByNeeds(steps []step, rows []*bundle) []step {
	type node struct {
		blockers   int
		dependents []*node
		held       []int // its steps that wait
		begun      bool
	}
	nodes := map[*bundle]*node{}
	for _, b := range rows {
		nodes[b] = new(node)
	}
	for b, n := range nodes {
		for _, holder := range b.needs {
			if holder != b {
				n.blockers++
				nodes[holder].dependents = append(nodes[holder].dependents, n)
			}
		}
	}

	sorted := make([]step, 0, len(steps))
	emit := func(ready ...int) {
		for ; len(ready) > 0; ready = ready[1:] {
			n := nodes[rows[ready[0]]]
			sorted = append(sorted, steps[ready[0]])
			if n.begun {
				continue
			}
			n.begun = true
			freed := len(ready)
			for _, d := range n.dependents {
				if d.blockers--; d.blockers == 0 {
					ready, d.held = append(ready, d.held...), nil
				}
			}
			slices.Sort(ready[freed:]) // the dependents are in the order of a map
		}
	}
	for i := range steps {
		// A delete takes no value, but must not overtake a write of its own row.
		if n := nodes[rows[i]]; len(n.held) > 0 || n.blockers > 0 && !steps[i].deletes() {
			n.held = append(n.held, i)
		} else {
			emit(i)
		}
	}

	for i := range steps {
		if slices.Contains(nodes[rows[i]].held, i) {
			sorted = append(sorted, steps[i])
		}
	}
	return sorted
}
