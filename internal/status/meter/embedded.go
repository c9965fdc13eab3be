package meter

import (
	"time"

	"github.com/spacegrid/spacegrid/grid/space"
)

// EmbeddedCalls samples the requests that application code makes inside a member, and counts them under
// the port Embedded. Set its exported fields before the first request.
type EmbeddedCalls struct {
	Sampler
	Requests *Requests
	// OpLabel and ResultLabel return the labels that the member port uses. An empty result is not counted.
	OpLabel     func(space.OpCode) string
	ResultLabel func(space.Code, error) string
}

// Call is a request that is being timed. The zero value is one that was not sampled.
type Call struct {
	calls  *EmbeddedCalls
	weight int
	began  time.Time
}

// Begin starts to time a request that stands for weight requests.
func (e *EmbeddedCalls) Begin(weight int) Call { return Call{e, weight, time.Now()} }

// Sampled reports whether the request's operations are to be counted.
func (c *Call) Sampled() bool { return c.weight > 0 }

// Count counts one operation of the request, if that was sampled.
func (c *Call) Count(op string, code space.Code, err error) {
	if !c.Sampled() {
		return
	}
	if result := c.calls.ResultLabel(code, err); result != "" {
		c.calls.Requests.Op(Embedded, op).Add(c.weight, result, time.Since(c.began))
	}
}

// CountOps counts the operations of a command. One without a result has the outcome of the command.
func (c *Call) CountOps(ops []space.Op, results []space.Result, whole space.Code, err error) {
	for i := 0; c.Sampled() && i < len(ops); i++ {
		code := whole
		if i < len(results) {
			code = results[i].Code
		}
		c.Count(c.calls.OpLabel(ops[i].Code), code, err)
	}
}
