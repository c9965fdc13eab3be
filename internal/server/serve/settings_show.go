package serve

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"strings"

	"github.com/spf13/pflag"

	"github.com/spacegrid/spacegrid/internal/encoding/yamlfile"
	"github.com/spacegrid/spacegrid/internal/server/apply"
)

// originDefault is the origin of a setting that nothing sets.
const originDefault = "default"

// urlLogin matches the user and password of a URL.
var urlLogin = regexp.MustCompile(`://[^/?#:@]*:[^@]*@`)

// urlKey matches a parameter of a URL that should refer to a secret, as env:NAME or file:PATH.
var urlKey = regexp.MustCompile(`[?&][a-z-]+-key=[^&]*`)

// Shown is a setting as config show prints it.
type Shown struct {
	Name   string   `json:"name"`
	Values []string `json:"values"` // one, unless the setting is a list
	Origin string   `json:"origin"` // flag, $VARIABLE, FILE:LINE or default

	list bool
}

// Show returns the settings after Load, ordered by name.
func (s *Settings) Show() (all []Shown) {
	s.flags.VisitAll(func(f *pflag.Flag) {
		x, given := s.loaded[f.Name]
		if f.Name == configFlag || f.Hidden && !given {
			return
		}
		if !given {
			x = setting{itemsOf(f), originDefault}
		}
		values := make([]string, len(x.items))
		for i, item := range x.items {
			values[i] = redact(item)
		}
		all = append(all, Shown{f.Name, values, x.origin, isList(f)})
	})
	return all
}

// redact hides tokens, and secrets in a URL. No flag takes those, but they may be given by mistake.
func redact(value string) string {
	value = token.ReplaceAllString(urlLogin.ReplaceAllString(value, "://REDACTED@"), "REDACTED")
	return urlKey.ReplaceAllStringFunc(value, func(parameter string) string {
		name, secret, _ := strings.Cut(parameter, "=")
		if strings.HasPrefix(secret, "env:") || strings.HasPrefix(secret, "file:") {
			return parameter
		}
		return name + "=REDACTED"
	})
}

// YAML returns the setting as a line of a configuration file. A default is a comment, because some
// defaults depend on other settings.
func (x Shown) YAML(withOrigin bool) string {
	quoted := make([]string, len(x.Values))
	for i, v := range x.Values {
		quoted[i] = yamlfile.Quote(v)
	}
	value := strings.Join(quoted, ", ")
	if x.list {
		value = "[" + value + "]"
	}
	switch {
	case x.Origin == originDefault && (value == `""` || value == "0"): // the help explains these defaults
		return fmt.Sprintf("# %s:", x.Name)
	case x.Origin == originDefault:
		return fmt.Sprintf("# %s: %s", x.Name, value)
	case withOrigin:
		return fmt.Sprintf("%s: %s  # %s", x.Name, value, x.Origin)
	}
	return fmt.Sprintf("%s: %s", x.Name, value)
}

// Check makes the checks of a member's start that need no port and no cluster, and changes nothing.
// It also checks the file of --apply, and returns a note if that or one of its secrets is missing.
func (p *Process) Check() (note string, err error) {
	if _, err = p.newLogger(io.Discard); err == nil {
		err = cmp.Or(p.complete(p.completeAddresses), p.backups.check(p.Config.Dir))
	}
	if err != nil {
		return "", p.Settings.Explain(UsageError{err})
	}
	if p.applyFile == "" {
		return "", nil
	}
	switch _, err := apply.Load(p.applyFile); {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Sprintf("a member will need a file that is missing here: %v", err), nil
	case err != nil:
		return "", UsageError{err}
	}
	return "", nil
}
