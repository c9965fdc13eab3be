package serve

import (
	"cmp"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/internal/network/wire"
)

// JoinVariable is the environment variable with a join token.
const JoinVariable = "SPACEGRID_JOIN_TOKEN"

// Credentials holds the login flags of a client. A secret is never passed as an argument, because
// any user of the machine could read it.
type Credentials struct {
	user, passwordFile, tokenFile, ca string
}

// CredentialFlags lists the names of the flags in [Credentials].
var CredentialFlags = []string{"user", "password-file", "token-file", "ca"}

// Register adds the flags.
func (c *Credentials) Register(p *pflag.FlagSet) {
	p.StringVar(&c.user, "user", "", "user name for a secured grid; also from $SPACEGRID_USER")
	p.StringVar(&c.passwordFile, "password-file", "", "file that contains the password; or set $SPACEGRID_PASSWORD")
	p.StringVar(&c.tokenFile, "token-file", "", "file that contains a token, instead of user and password; or set $SPACEGRID_TOKEN")
	p.StringVar(&c.ca, "ca", "", "the grid's ca.crt; also from $SPACEGRID_CA")
}

// Named reports whether the command line, rather than the environment, specifies a login.
func (c *Credentials) Named() bool { return c.user+c.passwordFile+c.tokenFile != "" }

// Dialer returns how to reach members, and whether that is with a login. Flags win over the
// environment.
func (c *Credentials) Dialer() (dial wire.Dialer, logsIn bool, err error) {
	l := grid.Login{CAFile: cmp.Or(c.ca, os.Getenv("SPACEGRID_CA"))}
	if c.tokenFile != "" || !c.Named() {
		l.Token, err = Secret(c.tokenFile, "SPACEGRID_TOKEN")
	}
	if err == nil && l.Token == "" {
		l.User = cmp.Or(c.user, os.Getenv("SPACEGRID_USER"))
		l.Password, err = Secret(c.passwordFile, "SPACEGRID_PASSWORD")
	}
	switch {
	case err != nil:
		return nil, false, err
	case l == grid.Login{}:
		dial, err = wire.TCPDialer("")
		return dial, false, err
	case l.Token == "" && (l.User == "" || l.Password == ""):
		return nil, false, usagef("a login takes --token-file, or --user and --password-file; $SPACEGRID_TOKEN and $SPACEGRID_PASSWORD stand in for the files")
	}
	return l.Dial, true, nil
}

// Secret returns what is in a file, without the end of its line, or without a file what is in an
// environment variable.
func Secret(file, variable string) (string, error) {
	if file == "" {
		return os.Getenv(variable), nil
	}
	b, err := os.ReadFile(file)
	secret := strings.TrimRight(string(b), "\r\n")
	if err == nil && secret == "" {
		err = fmt.Errorf("%s is empty", file)
	}
	return secret, err
}
