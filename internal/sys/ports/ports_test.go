package ports

import (
	"net"
	"slices"
	"testing"
)

// Among 600 ports drawn by chance, some would be equal.
func TestNoPortIsGivenTwice(t *testing.T) {
	var processes [3]pool
	seen := map[string]bool{}
	for i := range 150 {
		addrs, err := processes[i%len(processes)].free(t.Context(), 4)
		if err != nil {
			t.Fatal(err)
		}
		for _, addr := range addrs {
			seen[addr] = true
		}
	}
	if len(seen) != 600 {
		t.Errorf("%d different ports, want 600", len(seen))
	}
}

func TestPortInUseIsPassedOver(t *testing.T) {
	var p pool
	first, err := p.free(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", first[0])
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	p.next = 0
	if again, err := p.free(t.Context(), 3); err != nil || slices.Contains(again, first[0]) {
		t.Errorf("%s is in use; got %v, %v", first[0], again, err)
	}
}
