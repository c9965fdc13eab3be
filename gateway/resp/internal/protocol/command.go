package protocol

import "slices"

// Command is one request. Args holds the name followed by the arguments, and is never empty. The
// bytes belong to the Reader, whose next call overwrites them. Use [Command.Clone] to keep them.
type Command struct {
	Args [][]byte
}

// Name returns the command name exactly as the client sent it.
func (c Command) Name() []byte { return c.Args[0] }

// Size returns the total length of the arguments in bytes.
func (c Command) Size() int {
	n := 0
	for _, arg := range c.Args {
		n += len(arg)
	}
	return n
}

// Clone returns a copy that shares nothing with the Reader. It costs two
// allocations, whatever the number of arguments.
func (c Command) Clone() Command {
	bytes := make([]byte, 0, c.Size())
	args := make([][]byte, len(c.Args))
	for i, arg := range c.Args {
		start := len(bytes)
		bytes = append(bytes, arg...)
		args[i] = slices.Clip(bytes[start:])
	}
	return Command{Args: args}
}
