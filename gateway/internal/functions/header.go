package functions

import (
	"fmt"
	"strings"
)

// CutHeader reads the first line of a library, such as "#!lua name=shop". body starts with the end of that line, so the
// numbers of its lines are those of the source. The error is a *[RefusedError].
func CutHeader(source string) (name, body string, err error) {
	end := strings.IndexByte(source, '\n')
	switch {
	case !strings.HasPrefix(source, "#!"):
		return "", "", refusef("Missing library metadata")
	case end < 0:
		return "", "", refusef("Invalid library metadata")
	}
	words, named := strings.Fields(source[:end]), false
	for _, word := range words[1:] {
		switch key, value, ok := strings.Cut(unquote(word), "="); {
		case !ok || !strings.EqualFold(key, "name"):
			return "", "", refusef("Invalid metadata value given: %.*s", maxNameBytes, word)
		case named:
			return "", "", refusef("Invalid metadata value, name argument was given multiple times")
		default:
			name, named = unquote(value), true
		}
	}
	switch engine, problem := words[0][len("#!"):], nameProblem(name); {
	case !named:
		return "", "", refusef("Library name was not given")
	case problem != "":
		return "", "", refusef("%s", problem)
	case !strings.EqualFold(engine, "lua"):
		return "", "", refusef("Engine '%.*s' not found", maxNameBytes, engine)
	}
	return name, source[end:], nil
}

func unquote(word string) string {
	if len(word) >= 2 && (word[0] == '"' || word[0] == '\'') && word[len(word)-1] == word[0] {
		return word[1 : len(word)-1]
	}
	return word
}

// ValidName reports whether a library or a function may have a name.
func ValidName(name string) bool { return nameProblem(name) == "" }

func nameProblem(name string) string {
	foreign := func(r rune) bool {
		return r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	}
	switch {
	case len(name) > maxNameBytes:
		return fmt.Sprintf("the name of a library or a function has at most %d bytes", maxNameBytes)
	case name == "" || strings.ContainsFunc(name, foreign):
		return "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"
	}
	return ""
}
