package rigtest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"
)

// replays is about how many requests are sent again after the cold start.
const replays = 200

// call is a request with its answer.
type call struct {
	path, id     string
	body, answer []byte
}

// Load lets visitors come, whether or not those before have been served, while the faults happen:
// for a third of the time ever more, for a third at the peak, then ever fewer. Under Kills a cold
// start follows, after which requests have to get the answers that they had.
func (r *Rig) Load(visit func(n int)) {
	begun := time.Now()
	end := begun.Add(*duration)
	var visitors sync.WaitGroup
	defer visitors.Wait()
	visitors.Go(func() {
		for n, at := 0, begun; at.Before(end); n++ {
			time.Sleep(time.Until(at))
			visitors.Go(func() { visit(n) })
			height := min(1, 3*min(at.Sub(begun), end.Sub(at)).Seconds()/duration.Seconds())
			at = at.Add(time.Duration(float64(time.Second) / (*peak * math.Pow(100, height-1))))
		}
	})
	r.strike(end)
	visitors.Wait()
	if r.faults != Kills {
		return
	}
	r.coldStart()
	for i := 0; i < len(r.calls); i += 1 + len(r.calls)/replays {
		if c := &r.calls[i]; !bytes.Equal(r.sendTwice(c), c.answer) {
			r.Wrong("another answer after the cold start", string(c.body))
		}
	}
}

// Call calls a handler, named as UNIT/HANDLER, and fills response. It returns the code of a
// refusal, "failed" after a finding, or nothing.
func (r *Rig) Call(handler, key string, request, response any) (refusal string) {
	c := call{path: "/v1/units/" + handler}
	var err error
	if c.body, err = json.Marshal(map[string]any{"key": key, "request": request}); err != nil {
		panic(err)
	}
	if r.faults == Restarts {
		c.answer, err = r.post(&c, len(r.doors)-1)
	} else if c.id = fmt.Sprint(rand.Uint64()); rand.N(10) == 0 {
		c.answer = r.sendTwice(&c)
	} else {
		c.answer = r.send(&c, rand.N(len(r.doors)))
	}
	r.mu.Lock()
	r.calls = append(r.calls, c)
	r.mu.Unlock()
	answer := struct {
		Response any    `json:"response"`
		Status   int    `json:"status"`
		Refusal  string `json:"refusal"`
	}{Response: response}
	if err == nil {
		err = json.Unmarshal(c.answer, &answer)
	}
	if err != nil || answer.Status != 0 && answer.Refusal == "" || answer.Refusal == "panic" || answer.Refusal == "timeout" {
		r.Wrong("request failed", err, string(c.answer))
		return "failed"
	}
	return answer.Refusal
}

// sendTwice sends a request through two doors at once.
func (r *Rig) sendTwice(c *call) []byte {
	door, twin := rand.N(len(r.doors)), make(chan []byte)
	go func() { twin <- r.send(c, door+1) }()
	one, other := r.send(c, door), <-twin
	if !bytes.Equal(one, other) {
		r.Wrong("two answers to one request", string(one), string(other))
	}
	return one
}

// send tries one door after another until it has an answer; nil if there is none.
func (r *Rig) send(c *call, door int) []byte {
	for end := time.Now().Add(patience); time.Now().Before(end); door++ {
		if answer, err := r.post(c, door); err == nil {
			return answer
		}
		r.mu.Lock()
		r.repeats++
		r.mu.Unlock()
		time.Sleep(50 * time.Millisecond)
	}
	return nil
}

func (r *Rig) post(c *call, door int) ([]byte, error) {
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodPost, "http://"+r.doors[door%len(r.doors)]+c.path, bytes.NewReader(c.body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	if c.id != "" {
		req.Header.Set("Idempotency-Key", c.id)
	}
	res, err := r.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if res.StatusCode == http.StatusServiceUnavailable || res.StatusCode == http.StatusGatewayTimeout {
		err = fmt.Errorf("%s: %s", res.Status, answer)
	}
	return answer, err
}
