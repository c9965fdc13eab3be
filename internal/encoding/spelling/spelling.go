// Package spelling finds the name that a misspelt one was meant to be.
package spelling

import (
	"fmt"
	"slices"
	"strings"
)

const (
	// maxWordBytes is how much of a word is compared, which bounds the cost of a long one.
	maxWordBytes = 128
	// maxListed limits the names that [Advice] lists.
	maxListed = 10
	// minTolerance is the edit distance that counts as a typing mistake in any word. Two swapped letters have it.
	minTolerance = 2
)

// Nearest returns the name with the smallest edit distance to word, ignoring case. names must not be empty.
func Nearest(word string, names []string) string {
	return slices.MinFunc(names, func(a, b string) int { return distance(word, a) - distance(word, b) })
}

// Advice returns a question such as `did you mean "buy"?` if a name is near to word, and else a list of the names.
func Advice(word string, names []string) string {
	if len(names) == 0 {
		return "there are none"
	}
	if name := Nearest(word, names); distance(word, name) <= max(minTolerance, len(name)/2) {
		return fmt.Sprintf("did you mean %q?", name)
	}
	if len(names) > maxListed {
		names = append(slices.Clone(names[:maxListed]), "…")
	}
	return "choose from " + strings.Join(names, ", ")
}

func distance(word, name string) int {
	return editDistance(strings.ToLower(word[:min(len(word), maxWordBytes)]), strings.ToLower(name))
}

// editDistance returns the Levenshtein distance, keeping one row of the table.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0]++
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
