package transfer

import "github.com/spacegrid/spacegrid/cmd/spacegrid/internal/cli"

// app is one run of the program, with the steps of this package as methods.
type app struct{ *cli.App }
