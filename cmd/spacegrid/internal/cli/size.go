package cli

import (
	"fmt"
	"math"

	"github.com/dustin/go-humanize"
)

// ByteSize is a flag for a number of bytes, such as 64MiB.
type ByteSize int64

// String implements pflag.Value.
func (s *ByteSize) String() string { return humanize.IBytes(uint64(*s)) }

// Type implements pflag.Value.
func (s *ByteSize) Type() string { return "bytes" }

// Set implements pflag.Value.
func (s *ByteSize) Set(text string) error {
	n, err := humanize.ParseBytes(text)
	if err != nil || n > math.MaxInt64 {
		return fmt.Errorf("%q is not a size (write 64MiB, or a number of bytes)", text)
	}
	*s = ByteSize(n)
	return nil
}
