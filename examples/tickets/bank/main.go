// Command bank is the outside world of the ticket shop. It knows nothing of the grid: it books
// each Idempotency-Key once, as a line of JSON in a file that it syncs before it answers.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"sync"
	"time"
)

var (
	listen = flag.String("listen", "127.0.0.1:7395", "address to listen on")
	path   = flag.String("file", "bank.jsonl", "the books")
	takes  = flag.Duration("takes", 100*time.Millisecond, "how long an answer takes")
	flaky  = flag.Float64("flaky", 0, "share of the requests that fail before they are booked, and again after")
)

type line struct {
	What  string `json:"what"` // charge, refund, or repeat: an id that was booked before
	ID    string `json:"id"`
	Order string `json:"order"`
}

type bank struct {
	mu     sync.Mutex
	file   *os.File
	booked map[string]bool
}

func main() {
	flag.Parse()
	file, err := os.OpenFile(*path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		log.Fatal(err)
	}
	b := &bank{file: file, booked: map[string]bool{}}
	for lines := json.NewDecoder(file); lines.More(); {
		var l line
		if err := lines.Decode(&l); err != nil {
			log.Fatal(err)
		}
		b.booked[l.ID] = true
	}
	mux := http.NewServeMux()
	mux.Handle("POST /charge", b)
	mux.Handle("POST /refund", b)
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", *listen)
	if err != nil {
		log.Fatal(err)
	}
	log.Println("ready at", l.Addr())
	log.Fatal((&http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}).Serve(l))
}

func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "/charge" && r.URL.Query().Get("card") == "empty":
		w.WriteHeader(http.StatusPaymentRequired)
	case rand.Float64() < *flaky:
		w.WriteHeader(http.StatusServiceUnavailable)
	default:
		b.book(line{r.URL.Path[1:], r.Header.Get("Idempotency-Key"), r.URL.Query().Get("order")})
		time.Sleep(*takes)
		if rand.Float64() < *flaky {
			w.WriteHeader(http.StatusGatewayTimeout)
		}
	}
}

func (b *bank) book(l line) {
	b.mu.Lock()
	if b.booked[l.ID] {
		l.What = "repeat"
	}
	b.booked[l.ID] = true
	err := json.NewEncoder(b.file).Encode(l)
	b.mu.Unlock()
	if err := errors.Join(err, b.file.Sync()); err != nil {
		log.Fatal(err) //nolint:revive // a bank without its books must not answer
	}
}
