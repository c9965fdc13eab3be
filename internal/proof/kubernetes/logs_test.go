//go:build proof

package kubernetes

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const savedLogs = "bin/kubernetes-logs"

// logCollector keeps the log of every container of a namespace open, so that it can still be read
// after the kubelet has deleted it. A log's path is NAMESPACE_POD_ID/CONTAINER/RESTARTS.log, so the
// paths also tell which containers have restarted.
type logCollector struct {
	stop, done chan struct{}
	files      map[string]*os.File // by path; the goroutine owns it until done is closed
	killed     string              // the id of the pod whose container the test has killed
}

func collectLogs(namespace string) *logCollector {
	c := &logCollector{stop: make(chan struct{}), done: make(chan struct{}), files: map[string]*os.File{}}
	go func() {
		defer close(c.done)
		for stopped := false; !stopped; {
			select {
			case <-c.stop:
				stopped = true
			case <-time.After(200 * time.Millisecond):
			}
			paths, _ := filepath.Glob("/var/log/pods/" + namespace + "_*/*/*.log")
			for _, path := range paths {
				if c.files[path] != nil {
					continue
				}
				if f, err := os.Open(path); err == nil {
					c.files[path] = f
				}
			}
		}
	}()
	return c
}

// check stops collecting and saves the logs. It fails if a container has restarted by itself, or
// has logged a line of a key or a token.
func (c *logCollector) check(t *testing.T, secrets map[string]string) {
	close(c.stop)
	<-c.done
	if len(c.files) == 0 || len(secrets) == 0 {
		t.Errorf("found %d logs and %d secrets", len(c.files), len(secrets))
	}
	must(t, os.MkdirAll(savedLogs, 0o755))
	for path, f := range c.files {
		text, err := io.ReadAll(f)
		f.Close()
		must(t, err)
		pod, restarts := filepath.Base(filepath.Dir(filepath.Dir(path))), filepath.Base(path)
		saved := filepath.Join(savedLogs, pod+"_"+restarts)
		must(t, os.WriteFile(saved, text, 0o644))
		if restarts != "0.log" && (restarts != "1.log" || !strings.HasSuffix(pod, "_"+c.killed)) {
			t.Errorf("a container restarted by itself: %s", saved)
		}
		for name, secret := range secrets {
			if !strings.HasSuffix(name, ".crt") && reveals(string(text), secret) {
				t.Errorf("%s has the secret %s", saved, name)
			}
		}
	}
}

// reveals reports whether a log has a line of a key, the secret part of a token, or any join token.
func reveals(log, secret string) bool {
	const shortest = 24 // longer than a token's id and the words around a key
	for _, part := range strings.FieldsFunc(secret, func(r rune) bool { return strings.ContainsRune("\n _", r) }) {
		if len(part) >= shortest && strings.Contains(log, part) {
			return true
		}
	}
	return strings.Contains(log, "sgj_")
}
