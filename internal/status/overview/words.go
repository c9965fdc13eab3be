package overview

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
)

// maxListed bounds the names in one sentence.
const maxListed = 8

// list writes "a, b and c".
func list[T any](items []T) string {
	var words []string
	for i, item := range items {
		if i == maxListed {
			words = append(words, fmt.Sprintf("%d more", len(items)-i))
			break
		}
		words = append(words, fmt.Sprint(item))
	}
	return english.WordSeries(words, "and")
}

// named writes "group 1" or "groups 1 and 2".
func named(noun string, numbers []int) string {
	return english.PluralWord(len(numbers), noun, "") + " " + list(numbers)
}

// some writes "1 change" or "1,200 changes".
func some[N int | uint64](n N, noun string) string {
	return humanize.Comma(int64(n)) + " " + english.PluralWord(int(n), noun, "")
}

// rough writes a duration in one unit.
func rough(d time.Duration) string {
	switch {
	case d < 2*time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min", d.Minutes())
	case d < 48*time.Hour:
		return fmt.Sprintf("%.0f h", d.Hours())
	}
	return fmt.Sprintf("%.0f days", d.Hours()/24)
}

// shellWord quotes a text if a shell would take it for anything but one word.
func shellWord(s string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:"
	if s != "" && strings.Trim(s, plain) == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
