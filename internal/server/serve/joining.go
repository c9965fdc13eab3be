package serve

import (
	"path/filepath"

	"github.com/spf13/pflag"

	"github.com/spacegrid/spacegrid/internal/network/cert"
)

// Joining are the flags by which a member or a writer gets its certificates.
type Joining struct {
	Certs     string // the directory; Secured sets the default if there is a data directory
	Token     string // set by Secured
	tokenFile string
}

// Register adds the flags.
func (j *Joining) Register(p *pflag.FlagSet) {
	p.StringVar(&j.Certs, "certs", "", "directory with the certificates of a secured grid (default: certs in --dir)")
	p.StringVar(&j.tokenFile, "join-token-file", "", "file that contains the token for the first start in a secured grid; or set $"+JoinVariable)
}

// Secured reports whether the process with data directory dir has certificates or must obtain them.
func (j *Joining) Secured(dir string, insecure bool) (secured bool, err error) {
	secured = j.Certs != ""
	if !secured && dir != "" {
		j.Certs = filepath.Join(dir, cert.DefaultDir)
	}
	joined := j.Certs != "" && cert.Present(j.Certs)
	// After the join, the token file may be deleted while the flag remains.
	if j.Token, err = Secret(j.tokenFile, JoinVariable); err != nil && !joined {
		return false, err
	}
	if secured = secured || joined || j.Token != ""; secured && insecure {
		return false, usagef("this process has the certificates or a join token of a secured grid, and --insecure cannot turn that off: remove the flag")
	}
	return secured, nil
}
