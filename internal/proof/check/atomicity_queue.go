package check

import (
	"fmt"
	"slices"
)

// translateQueues returns the requests with their pushes and pops as steps on lists, so that they
// join the same graphs. Each element that was popped gets a list of its own:
//
//   - Its push appends it to that list, and its pop reads it there.
//   - A pop that found the queue empty reads the list as empty if it ended before the element's
//     pop began. The element had not been taken, so it had not been pushed.
//
// The push of an element that no pop returned is left out, because a pop without an answer may
// have taken it. The order within a queue is not checked. twice has the elements of several pops.
func translateQueues(requests []Request) (translated []Request, twice []int64) {
	poppedAt := map[int64]int64{}  // the call of each element's pop
	popped := map[string][]int64{} // by queue
	for _, r := range requests {
		for _, s := range r.Steps {
			if !s.Queue || s.Outcome != Done {
				continue
			}
			for _, element := range s.Read {
				if _, again := poppedAt[element]; again {
					twice = append(twice, element)
				}
				poppedAt[element], popped[s.Key] = r.Call, append(popped[s.Key], element)
			}
		}
	}
	translated = slices.Clone(requests)
	for i, r := range requests {
		var steps []Step
		for _, s := range r.Steps {
			if !s.Queue {
				steps = append(steps, s)
				continue
			}
			for _, element := range popped[s.Key] {
				missed := !s.Append && len(s.Read) == 0 && r.Return < poppedAt[element]
				if missed || s.Append && s.Element == element || slices.Contains(s.Read, element) {
					own := s
					own.Key = fmt.Sprintf("%s[%d]", s.Key, element)
					steps = append(steps, own)
				}
			}
		}
		translated[i].Steps = steps
	}
	return translated, twice
}
