package friend_test

import (
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"unsafe"

	"github.com/spacegrid/spacegrid/internal/sys/friend"
)

type (
	friendAccess  = friend.Access[privateAPI]
	friendMethods = friend.Methods
	privateAPI    struct{}
)

type counter struct {
	friendAccess

	count int
}

var _ friendAccess = counter{}.friendAccess

func (privateAPI) Count(c *counter) int { return c.count }

type sink struct{ friendMethods }

// A friend reads private state, and the type gains neither size nor an exported method.
func TestOf(t *testing.T) {
	c := &counter{count: 3}
	if got := friend.Of[*counter]().Count(c); got != 3 {
		t.Errorf("the count is %d", got)
	}
	if size, methods := unsafe.Sizeof(*c), reflect.TypeFor[*counter]().NumMethod(); size != unsafe.Sizeof(c.count) || methods != 0 {
		t.Errorf("the type has %d bytes and %d exported methods", size, methods)
	}
}

// As finds the methods that a value has or holds, also through a type that embeds it, and no others.
func TestAs(t *testing.T) {
	text := new(strings.Builder)
	holder := &sink{friend.MethodsOf(text)}
	for name, v := range map[string]any{"own": text, "held": holder, "embedded": struct{ *sink }{holder}} {
		if got, ok := friend.As[fmt.Stringer](v); !ok || got != fmt.Stringer(text) {
			t.Errorf("%s: found %v, %t", name, got, ok)
		}
	}
	for name, v := range map[string]any{"nil": nil, "empty": sink{}, "other methods": holder} {
		if _, ok := friend.As[io.Closer](v); ok {
			t.Errorf("%s: found a closer", name)
		}
	}
}
