package httproute

import (
	"net/http"
	"testing"
)

// No forwarded request makes its decoder panic.
func FuzzParseRequest(f *testing.F) {
	r, _ := http.NewRequest(http.MethodGet, "http://shop/items/1?q=a", http.NoBody)
	r.Header.Set("Accept", "*/*")
	f.Add((&exchange{r: r}).AppendHead(nil))
	f.Fuzz(func(t *testing.T, b []byte) { _, _ = parseRequest(t.Context(), b) })
}
