package serve

import (
	"errors"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/yamlfile"
	"github.com/spacegrid/spacegrid/internal/sys/admission"
)

// parseQuotas reads the values of --quota. Each is a client and its limits, separated by blanks. Commas
// separate quotas. A client is a user if the grid is secured.
func parseQuotas(texts []string, secured bool) (map[string]admission.Quota, error) {
	quotas := map[string]admission.Quota{}
	if len(texts) == 0 {
		return quotas, nil
	}
	for text := range strings.SplitSeq(strings.Join(texts, ","), ",") {
		words := strings.Fields(text)
		if len(words) < 2 || strings.Contains(words[0], "=") {
			return nil, usagef("--quota %q needs a client and a limit: write 'reports requests=100', or '* timeout=500ms'", text)
		}
		switch addr, err := netip.ParseAddr(words[0]); {
		case words[0] == admission.AnyClient:
		case secured && strings.ContainsAny(words[0], "*/"):
			return nil, usagef("--quota %q: a client of a secured grid is one user, or *", text)
		case secured:
		case err != nil:
			return nil, usagef("--quota %q: a client of a grid without users is one IP address, or *", text)
		default:
			words[0] = addr.Unmap().String()
		}
		q := quotas[words[0]]
		for _, word := range words[1:] {
			if err := setLimit(&q, word); err != nil {
				return nil, usagef("--quota %q: %s: %v", text, word, err)
			}
		}
		quotas[words[0]] = q
	}
	return quotas, nil
}

// setLimit sets the field of q that a word such as requests=100 names.
func setLimit(q *admission.Quota, word string) (err error) {
	var n int64
	switch name, value, _ := strings.Cut(word, "="); name {
	case "requests":
		n, err = strconv.ParseInt(value, 10, 32)
		q.Requests = n
	case "connections":
		n, err = strconv.ParseInt(value, 10, 32)
		q.Connections = int(n)
	case "bytes":
		n, err = yamlfile.Size(value)
		q.Bytes = n
	case "timeout":
		q.Timeout, err = time.ParseDuration(value)
		n = int64(q.Timeout)
	default:
		return errors.New("the limits are requests, bytes, connections and timeout")
	}
	if err != nil || n < 0 {
		return errors.New("write a value as in requests=100 bytes=10MiB connections=50 timeout=500ms, or 0 for no limit")
	}
	return nil
}
