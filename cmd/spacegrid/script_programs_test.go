package main

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/rogpeppe/go-internal/txtar"

	"github.com/spacegrid/spacegrid/internal/proof/programtest"
)

// scriptTestKey is the key of a script's own test among its values.
type scriptTestKey struct{}

// scriptTest returns the subtest that runs a script.
func scriptTest(ts *testscript.TestScript) testing.TB {
	return ts.Value(scriptTestKey{}).(testing.TB)
}

func scriptNeed(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: need PROGRAM…")
	}
	programtest.Need(scriptTest(ts), args...)
}

// A script names each program before it runs it. Otherwise it would fail only on machines without that program.
func TestScriptsNameTheirPrograms(t *testing.T) {
	scripts, err := filepath.Glob("testdata/*/*.txtar")
	if err != nil || len(scripts) == 0 {
		t.Fatalf("found %d scripts, want some: %v", len(scripts), err)
	}
	for _, script := range scripts {
		archive, err := txtar.ParseFile(script)
		if err != nil {
			t.Fatal(err)
		}
		var named []string
		for line := range strings.Lines(string(archive.Comment)) {
			words := strings.Fields(line)
			if len(words) > 0 && words[0] == "need" {
				named = append(named, words[1:]...)
			}
			if !runsCommand.MatchString(line) {
				continue
			}
			for _, program := range programsIn(line) {
				if !slices.Contains(named, program) {
					t.Errorf("%s runs %s: want the line \"need %[2]s\" before that", script, program)
					named = append(named, program)
				}
			}
		}
	}
}

var (
	runsCommand = regexp.MustCompile(`^(\[\S+\] )*(! )?(exec|exits|until) `)
	// programWord matches the name of a program that is a word of a command line.
	programWord = regexp.MustCompile(`(?m)(?:^|[ '(])(` + strings.Join(programtest.Names(), "|") + `)(?: |$)`)
)

// programsIn returns the programs that some lines of shell start.
func programsIn(commands string) []string {
	var programs []string
	for _, match := range programWord.FindAllStringSubmatch(commands, -1) {
		programs = append(programs, match[1])
	}
	return programs
}
