package kafka

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// policyBroker is a mock of a hosted Kafka that restricts the settings of a new topic "marks".
type policyBroker struct {
	net.Listener

	allows  func(setting string, value int) bool
	created atomic.Value // the topic's settings, as text
}

func (b *policyBroker) accept() {
	for conn, err := b.Accept(); err == nil; conn, err = b.Accept() {
		go b.serve(conn)
	}
}

func (b *policyBroker) serve(conn net.Conn) {
	defer conn.Close()
	var header struct {
		Size          int32
		Key, Version  int16
		ID            uint32
		ClientIDBytes int16
	}
	for binary.Read(conn, binary.BigEndian, &header) == nil {
		body := make([]byte, header.Size-10)
		io.ReadFull(conn, body)
		req := kmsg.RequestForKey(header.Key)
		req.SetVersion(header.Version)
		req.ReadFrom(body[header.ClientIDBytes:])
		reply := b.answer(req).AppendTo(binary.BigEndian.AppendUint32(nil, header.ID))
		conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(reply))), reply...))
	}
}

func (b *policyBroker) answer(req kmsg.Request) kmsg.Response {
	resp := req.ResponseKind()
	switch r := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		for _, key := range []kmsg.Key{kmsg.Produce, kmsg.ApiVersions, kmsg.Metadata, kmsg.DescribeConfigs, kmsg.CreateTopics} {
			r.ApiKeys = append(r.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: 3}) // without tags in headers
		}
	case *kmsg.MetadataResponse:
		r.ControllerID, r.Brokers = 0, []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: int32(b.Addr().(*net.TCPAddr).Port)}}
		r.Topics = []kmsg.MetadataResponseTopic{{Topic: new("marks"), Partitions: make([]kmsg.MetadataResponseTopicPartition, 1)}}
		if b.created.Load() == nil {
			r.Topics[0].ErrorCode = kerr.UnknownTopicOrPartition.Code
		}
	case *kmsg.DescribeConfigsResponse:
		r.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceName: "marks", Configs: []kmsg.DescribeConfigsResponseResourceConfig{
			{Name: "cleanup.policy", Value: new("compact")}, {Name: "max.message.bytes", Value: new("1000000")},
		}}}
	case *kmsg.CreateTopicsResponse:
		r.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: "marks"}}
		var values []string
		for _, c := range req.(*kmsg.CreateTopicsRequest).Topics[0].Configs {
			if n, _ := strconv.Atoi(*c.Value); !b.allows(c.Name, n) {
				r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage = kerr.PolicyViolation.Code, new("your plan forbids this "+c.Name)
				return r
			}
			values = append(values, *c.Value)
		}
		b.created.Store(fmt.Sprint(values))
	}
	return resp
}

// The marks topic gets the best settings that a policy allows. If there are none, the error has the
// broker's reason.
func TestMarksTopicUnderAPolicy(t *testing.T) {
	for want, allows := range map[string]func(string, int) bool{
		"[compact 67108864 900000]":             func(name string, n int) bool { return name != "segment.bytes" || n >= 50<<20 },
		"[compact 900000]":                      func(name string, _ int) bool { return name != "segment.bytes" },
		"[compact 16777216]":                    func(name string, _ int) bool { return name != "delete.retention.ms" },
		"your plan forbids this cleanup.policy": func(string, int) bool { return false },
	} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { listener.Close() })
		b := &policyBroker{Listener: listener, allows: allows}
		go b.accept()
		client, err := (&Config{Brokers: []string{b.Addr().String()}}).newClient()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		_, err = ensureMarks(t.Context(), client, "marks")
		if got := b.created.Load(); err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, %v, want %s", got, err, want)
		}
	}
}
