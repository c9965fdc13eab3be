package integration_test

import (
	"strings"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/encoding/msgp"
	"github.com/spacegrid/spacegrid/internal/entry/gocodec"
)

// A date keeps the day that the text of a time names, and a time without a zone is refused with the form to use.
func TestDateFromTheTextOfATime(t *testing.T) {
	var v struct {
		Day time.Time `grid:"day,date"`
	}
	read := func(text string) error {
		value, err := msgp.FromJSON(nil, []byte(`{"day":"`+text+`"}`))
		if err != nil {
			t.Fatal(err)
		}
		return gocodec.Unmarshal(value, &v)
	}
	for _, text := range []string{"2027-03-01", "2027-03-01T23:30:00-05:00", "2027-03-01T00:30:00+09:00"} {
		if err := read(text); err != nil || v.Day.Format(time.DateOnly) != "2027-03-01" {
			t.Errorf("%s: got %v and %v", text, v.Day, err)
		}
	}
	if err := read("2027-03-01T10:00"); err == nil || !strings.Contains(err.Error(), "with its zone") {
		t.Errorf("without a zone: %v", err)
	}
}
