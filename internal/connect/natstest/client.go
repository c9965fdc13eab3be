package natstest

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"strconv"
	"strings"
	"time"
)

// Message is a message as a consumer receives it.
type Message struct {
	Subject string
	Headers map[string]string
	Data    []byte

	status string // of a message from the server itself, such as "404"
}

// Fields are the members of a JSON object.
type Fields map[string]any

// CreateStream creates a stream that suits a sink with the subject prefix name. config overrides
// fields of its configuration.
func (s *Server) CreateStream(name string, config Fields) {
	s.t.Helper()
	s.API("STREAM.CREATE."+name, streamConfig(name, config))
}

// UpdateStream gives a stream the configuration that CreateStream would.
func (s *Server) UpdateStream(name string, config Fields) {
	s.t.Helper()
	s.API("STREAM.UPDATE."+name, streamConfig(name, config))
}

func streamConfig(name string, config Fields) Fields {
	all := Fields{"name": name, "subjects": []string{name + ".>"}, "allow_atomic": true, "allow_rollup_hdrs": true}
	maps.Copy(all, config)
	return all
}

// API calls JetStream's API, and fails the test on an error. body may be nil.
func (s *Server) API(operation string, body Fields) Fields {
	s.t.Helper()
	c := s.connect()
	defer c.nc.Close()
	return c.api(operation, body)
}

// Publish stores a message in the stream that has its subject.
func (s *Server) Publish(subject string, body Fields) {
	s.t.Helper()
	c := s.connect()
	defer c.nc.Close()
	c.send(subject, body)
	c.receive()
}

// Consume reads the messages of a stream that match a subject filter, through a new pull consumer.
func (s *Server) Consume(stream, filter string) (all []Message) {
	s.t.Helper()
	c := s.connect()
	defer c.nc.Close()
	name := stream + "." + rand.Text()
	created := c.api("CONSUMER.CREATE."+name, Fields{"stream_name": stream, "config": Fields{"filter_subject": filter, "ack_policy": "none", "mem_storage": true}})
	const batch = 500
	for pending := int(created["num_pending"].(float64)); len(all) < pending; {
		n := min(batch, pending-len(all))
		c.send("$JS.API.CONSUMER.MSG.NEXT."+name, Fields{"batch": n})
		for range n {
			if all = append(all, c.receive()); all[len(all)-1].status != "" {
				s.t.Fatalf("the consumer of stream %s gets the status %s", stream, all[len(all)-1].status)
			}
		}
	}
	c.api("CONSUMER.DELETE."+name, nil)
	return all
}

// client is a connection with one subscription, on which all replies arrive.
type client struct {
	s     *Server
	nc    net.Conn
	in    *bufio.Reader
	inbox string
}

func (s *Server) connect() *client {
	s.t.Helper()
	c := &client{s: s, inbox: "_INBOX." + rand.Text()}
	var err error
	c.nc, err = new(net.Dialer).DialContext(s.t.Context(), "tcp", s.Addr)
	c.must(err)
	c.in = bufio.NewReader(c.nc)
	c.writef("CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true}\r\nSUB %s 1\r\n", c.inbox)
	return c
}

func (c *client) must(err error) {
	c.s.t.Helper()
	if err != nil {
		c.s.t.Fatalf("NATS client: %v", err)
	}
}

func (c *client) writef(format string, args ...any) {
	c.must(c.nc.SetDeadline(time.Now().Add(patience)))
	_, err := fmt.Fprintf(c.nc, format, args...)
	c.must(err)
}

func (c *client) send(subject string, body Fields) {
	var data []byte
	if body != nil {
		var err error
		data, err = json.Marshal(body)
		c.must(err)
	}
	c.writef("PUB %s %s %d\r\n%s\r\n", subject, c.inbox, len(data), data)
}

func (c *client) api(operation string, body Fields) (answer Fields) {
	c.s.t.Helper()
	c.send("$JS.API."+operation, body)
	if m := c.receive(); json.Unmarshal(m.Data, &answer) != nil || answer["error"] != nil {
		c.s.t.Fatalf("%s: %s %s", operation, m.status, m.Data)
	}
	return answer
}

// receive returns the next message: "MSG subject sid [reply] size", or HMSG with the size of the
// headers before the total.
func (c *client) receive() Message {
	for {
		line, err := c.in.ReadString('\n')
		c.must(err)
		switch words := strings.Fields(line); words[0] {
		case "PING":
			c.writef("PONG\r\n")
		case "-ERR":
			c.s.t.Fatalf("NATS client: %s", line)
		case "MSG", "HMSG":
			size, err := strconv.Atoi(words[len(words)-1])
			c.must(err)
			data := make([]byte, size+len("\r\n"))
			_, err = io.ReadFull(c.in, data)
			c.must(err)
			m := Message{Subject: words[1], Headers: map[string]string{}, Data: data[:size]}
			if words[0] == "HMSG" {
				m.parseHeaders()
			}
			return m
		}
	}
}

func (m *Message) parseHeaders() {
	var block []byte
	block, m.Data, _ = bytes.Cut(m.Data, []byte("\r\n\r\n"))
	lines := strings.Split(string(block), "\r\n")
	_, m.status, _ = strings.Cut(lines[0], " ")
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ":")
		m.Headers[name] = strings.TrimSpace(value)
	}
}
