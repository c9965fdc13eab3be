package serve

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/spacegrid/spacegrid/internal/encoding/yamlfile"
)

const configFlag = "config"

// originFlag is the origin of a setting that was given on the command line.
const originFlag = "flag"

// loginFlags have variables that [Credentials.Dialer] reads by rules of its own: a token in the
// environment wins over a user there, but not over --user. So these variables only hide the file's keys.
var loginFlags = []string{"user", "ca"}

// token matches a login token or a join token.
var token = regexp.MustCompile(`^sg[tj]_[\w-]{30,}`)

// Settings fills the flags that the command line leaves unset, first from SPACEGRID_<FLAG> and then
// from the YAML file of --config. It works from the flag set, so a new flag needs no code here.
type Settings struct {
	// File is the value of --config.
	File string

	flags  *pflag.FlagSet
	loaded map[string]setting // by flag name
	// ignores reports that a flag's variable is not meant for this process. It may be nil.
	ignores func(flag string) bool
}

// setting is the value of a flag as it was written, with the place where it was.
type setting struct {
	items  []string // one, unless the flag takes a list
	origin string   // originFlag, $VARIABLE or FILE:LINE
}

// Register adds --config to p. The flags that p has at that time are the settings.
func (s *Settings) Register(p *pflag.FlagSet) {
	p.StringVar(&s.File, configFlag, "", "YAML `file` whose keys are the names of these flags; a flag overrides its variable SPACEGRID_<FLAG>, which overrides the file")
	s.flags = pflag.NewFlagSet("", pflag.ContinueOnError)
	s.flags.AddFlagSet(p)
	s.flags.VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "func" {
			f.Value = &funcValue{Value: f.Value}
		}
	})
}

// funcValue remembers the text of a flag that was defined by a function, which has no getter.
type funcValue struct {
	pflag.Value
	text string
}

// Set implements pflag.Value.
func (v *funcValue) Set(text string) error {
	v.text = text
	return v.Value.Set(text)
}

func (v *funcValue) String() string { return v.text }

func variableOf(flag string) string {
	return "SPACEGRID_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// Variables returns the names of the environment variables that Load reads.
func (s *Settings) Variables() (names []string) {
	s.flags.VisitAll(func(f *pflag.Flag) { names = append(names, variableOf(f.Name)) })
	return names
}

// Load reads the environment and the file, after the command line has been parsed. An empty variable
// counts as unset, and variables that match no flag are ignored. Its errors are usage errors.
func (s *Settings) Load() error {
	s.loaded = map[string]setting{}
	if err := s.load(s.flags.Lookup(configFlag), nil); err != nil {
		return UsageError{err}
	}
	entries, err := s.readFile()
	// The role is loaded first, because it decides which variables are ignored.
	if role := s.flags.Lookup(workerFlag); role != nil && err == nil {
		err = s.load(role, entries)
	}
	s.flags.VisitAll(func(f *pflag.Flag) {
		if _, done := s.loaded[f.Name]; !done && err == nil {
			err = s.load(f, entries)
		}
	})
	if err != nil {
		return UsageError{err}
	}
	return nil
}

// CheckFile loads the file alone, so that it also finds mistakes in values that Load would override.
func (s *Settings) CheckFile() error {
	s.ignores = func(string) bool { return true }
	return s.Load()
}

func (s *Settings) readFile() ([]yamlfile.Entry, error) {
	if s.File == "" {
		return nil, nil
	}
	data, err := yamlfile.Read(s.File)
	if err != nil {
		return nil, fmt.Errorf("configuration file: %w", err)
	}
	var keys []string
	s.flags.VisitAll(func(f *pflag.Flag) {
		if f.Name != configFlag {
			keys = append(keys, f.Name)
		}
	})
	var entries []yamlfile.Entry
	root, err := yamlfile.Parse(data)
	if err == nil {
		entries, err = root.Settings(keys)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.File, err)
	}
	return entries, nil
}

// load sets one flag from the first source that has it.
func (s *Settings) load(f *pflag.Flag, entries []yamlfile.Entry) error {
	if f.Changed {
		s.loaded[f.Name] = setting{itemsOf(f), originFlag}
		return nil
	}
	if text := s.variable(f.Name); text != "" {
		if slices.Contains(loginFlags, f.Name) {
			return nil
		}
		if err := s.set(f, setting{split(f, text), "$" + variableOf(f.Name)}); err != nil {
			return fmt.Errorf("$%s: %w", variableOf(f.Name), err)
		}
		return nil
	}
	for _, e := range entries {
		if e.Key == f.Name {
			if err := s.setFromFile(f, e); err != nil {
				return fmt.Errorf("%s: %w", s.File, err)
			}
		}
	}
	return nil
}

func (s *Settings) variable(flag string) string {
	text := os.Getenv(variableOf(flag))
	// Docker sets SPACEGRID_NAME=/CONTAINER/spacegrid for a link to a container named spacegrid.
	if flag == "name" && strings.HasPrefix(text, "/") || s.ignores != nil && s.ignores(flag) {
		return ""
	}
	return text
}

func (s *Settings) setFromFile(f *pflag.Flag, e yamlfile.Entry) error {
	text, err := e.Text()
	items := split(f, text)
	if isList(f) && e.IsList() {
		items, err = e.List()
	}
	if err != nil {
		return err
	}
	if err := s.set(f, setting{items, fmt.Sprintf("%s:%d", s.File, e.Line)}); err != nil {
		return e.Errorf("%w", err)
	}
	return nil
}

func (s *Settings) set(f *pflag.Flag, x setting) (err error) {
	if slices.ContainsFunc(x.items, token.MatchString) {
		return errors.New("the value is a token, which no setting takes: put it into a file, and name that file")
	}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		err = list.Replace(x.items)
	} else {
		x.items[0], err = setValue(f, x.items[0])
	}
	f.Changed, s.loaded[f.Name] = true, x
	return err
}

// setValue sets a flag that is not a list, and returns the text that it has parsed. Unlike the
// command line, it reads yes as true and 010 as ten.
func setValue(f *pflag.Flag, text string) (string, error) {
	switch strings.TrimSuffix(f.Value.Type(), "64") {
	case "bool":
		b, err := yamlfile.Bool(text)
		if err != nil {
			return "", err
		}
		text = strconv.FormatBool(b)
	case "int", "uint":
		n, err := yamlfile.Int(text)
		if err != nil {
			return "", err
		}
		text = strconv.Itoa(n)
	case "groups": // a number or a name
		if n, err := yamlfile.Int(text); err == nil {
			text = strconv.Itoa(n)
		}
	}
	err := f.Value.Set(text)
	if placeholder, _ := pflag.UnquoteUsage(f); err != nil && (placeholder == "duration" || f.Value.Type() == "duration") {
		_, clearer := yamlfile.Duration(text)
		err = cmp.Or(clearer, err)
	}
	return text, err
}

func isList(f *pflag.Flag) bool {
	_, is := f.Value.(pflag.SliceValue)
	return is
}

// split returns the items of a single value. A list is separated by commas or white space.
func split(f *pflag.Flag, text string) []string {
	if f.Value.Type() == "stringSlice" {
		return strings.Fields(strings.ReplaceAll(text, ",", " "))
	}
	return []string{text}
}

// itemsOf returns the current value of a flag.
func itemsOf(f *pflag.Flag) []string {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return list.GetSlice()
	}
	return []string{f.Value.String()}
}

// logSources names the file and the variables in effect, which the command line does not show.
func (s *Settings) logSources(log *slog.Logger) {
	var variables []string
	for name, x := range s.loaded {
		if x.origin == "$"+variableOf(name) {
			variables = append(variables, variableOf(name))
		}
	}
	if slices.Sort(variables); s.File != "" || len(variables) > 0 {
		log.Info("settings loaded", "file", s.File, "variables", strings.Join(variables, ","))
	}
}

// flagName matches a flag in the text of an error.
var flagName = regexp.MustCompile(`--[a-z-]+`)

// Explain adds to a usage error where the flags that it names were set, unless on the command line.
func (s *Settings) Explain(err error) error {
	if _, usage := errors.AsType[UsageError](err); !usage {
		return err
	}
	for _, flag := range slices.Compact(flagName.FindAllString(err.Error(), -1)) {
		if origin := s.loaded[flag[2:]].origin; cmp.Or(origin, originFlag) != originFlag {
			err = usagef("%w (%s is set by %s)", err, flag[2:], origin)
		}
	}
	return err
}
