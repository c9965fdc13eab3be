//go:build proof

package resp

import "testing"

// Connections to three members get the same messages and counts as three connections to one Redis.
func TestChannelsOfThreeAgainstRedis(t *testing.T) {
	runPushScript(t, "channels", startRedis(t), startThree(t), func() {})
}
