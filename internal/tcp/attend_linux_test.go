package tcp_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"time"

	"github.com/spacegrid/spacegrid/internal/tcp"
)

// drain appends all that has come, and returns why there is no more.
func drain(s *tcp.Socket, to *bytes.Buffer) error {
	piece := make([]byte, 100)
	for {
		n, err := s.Read(piece)
		if to.Write(piece[:n]); err != nil {
			return err
		}
	}
}

// What comes after the last read and before the wait is not left lying.
func TestAttendMissesNothing(t *testing.T) {
	dialed, accepted := open(t)
	if err := accepted.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	r := rand.New(rand.NewPCG(1, 2))
	var sent, got bytes.Buffer
	err := tcp.Attend(accepted, func(s *tcp.Socket) bool {
		if err := drain(s, &got); !errors.Is(err, tcp.ErrDrained) {
			t.Error(err)
			return false
		}
		if sent.Len() > 20_000 {
			return got.Len() < sent.Len()
		}
		piece := bytes.Repeat([]byte{byte(sent.Len())}, 50*(1+r.IntN(6))) // some fill the buffer exactly
		sent.Write(piece)
		_, err := dialed.Write(piece)
		time.Sleep(time.Duration(r.IntN(2)) * time.Millisecond) // the runtime takes the signal meanwhile, or not
		return err == nil
	})
	if err != nil || !bytes.Equal(got.Bytes(), sent.Bytes()) {
		t.Errorf("%d of %d bytes, %v", got.Len(), sent.Len(), err)
	}
}

func TestAnEndBehindTheLastBytesIsFoundAfterTheDeadline(t *testing.T) {
	dialed, accepted := open(t)
	_, err := dialed.Write([]byte("last"))
	if err = errors.Join(err, dialed.Close()); err != nil {
		t.Fatal(err)
	}
	var got bytes.Buffer
	var end error
	for range 1000 {
		if err := accepted.SetReadDeadline(time.Now().Add(10 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		err := tcp.Attend(accepted, func(s *tcp.Socket) bool {
			end = drain(s, &got)
			return errors.Is(end, tcp.ErrDrained)
		})
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
	}
	if got.String() != "last" || !errors.Is(end, io.EOF) {
		t.Errorf("%q, then %v", got.String(), end)
	}
}

func TestOfferDoesNotWait(t *testing.T) {
	dialed, accepted := open(t)
	taken := 0
	err := tcp.Attend(accepted, func(s *tcp.Socket) bool {
		for piece, n := make([]byte, 1<<20), 1; n > 0; taken += n {
			n = s.Offer(piece)
		}
		return false
	})
	if err = errors.Join(err, accepted.Close()); err != nil {
		t.Fatal(err)
	}
	if n, err := io.Copy(io.Discard, dialed); taken == 0 || int(n) != taken || err != nil {
		t.Errorf("%d of %d bytes, %v", n, taken, err)
	}
}

// Whatever stands between the socket and its reader would be passed by.
func TestOnlyPlainConnectionsAreAttended(t *testing.T) {
	_, accepted := open(t)
	wrapped := struct{ net.Conn }{accepted}
	if !tcp.CanAttend(accepted) || tcp.CanAttend(wrapped) || !errors.Is(tcp.Attend(wrapped, nil), errors.ErrUnsupported) {
		t.Error("a plain connection is refused, or a wrapped one is not")
	}
}
