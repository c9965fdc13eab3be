package scaffold

import (
	"strconv"
	"strings"
	"unicode"
)

// initialisms are the words that Go writes in capitals.
var initialisms = map[string]bool{"id": true, "ip": true, "json": true, "sku": true, "sql": true, "uri": true, "url": true, "uuid": true}

// names are those that are taken in one scope.
type names map[string]bool

// unique takes a name, followed by a number if it was taken.
func (taken names) unique(name string) string {
	free := name
	for n := 2; taken[free]; n++ {
		free = name + strconv.Itoa(n)
	}
	taken[free] = true
	return free
}

func isWordRune(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }

// goName returns an exported identifier, such as OrderID for order_id.
func goName(name string) string {
	var letters []rune
	for word := range strings.FieldsFuncSeq(name, func(r rune) bool { return !isWordRune(r) }) {
		if initialisms[word] {
			word = strings.ToUpper(word)
		}
		first := len(letters)
		letters = append(letters, []rune(word)...)
		letters[first] = unicode.ToUpper(letters[first])
	}
	if len(letters) == 0 || !unicode.IsUpper(letters[0]) {
		return "X" + string(letters)
	}
	return string(letters)
}

// singular undoes the regular plurals of English.
func singular(name string) string {
	for _, ending := range [][2]string{{"ies", "y"}, {"sses", "ss"}, {"xes", "x"}, {"ches", "ch"}, {"ss", "ss"}, {"us", "us"}, {"is", "is"}, {"s", ""}} {
		if stem, ok := strings.CutSuffix(name, ending[0]); ok && stem != "" {
			return stem + ending[1]
		}
	}
	return name
}

// oneLine keeps a text from the catalog from ending a comment.
func oneLine(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsGraphic(r) {
			return r
		}
		return ' '
	}, text)
}
