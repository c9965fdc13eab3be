package cluster

import (
	"context"
	"encoding/json"

	"github.com/spacegrid/spacegrid/internal/status/profile"
)

// inspectProfile takes a profile of this process, and returns it as a JSON string in base64.
func inspectProfile(ctx context.Context, topic string) ([]byte, error) {
	q, err := profile.ParseTopic(topic)
	if err != nil {
		return nil, err
	}
	b, err := q.Take(ctx)
	if err != nil {
		return nil, err
	}
	return json.Marshal(b)
}
