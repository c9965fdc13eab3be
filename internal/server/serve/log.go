package serve

import (
	"io"
	"log/slog"
	"strings"
)

// The values of --log-format.
const (
	logText = "text"
	logJSON = "json"
)

// newLogger returns the log of the process, as its flags describe it.
func (f *Flags) newLogger(out io.Writer) (*slog.Logger, error) {
	var level slog.Level
	switch {
	case f.logFormat != logText && f.logFormat != logJSON:
		return nil, usagef("unknown --log-format %q: text or json", f.logFormat)
	case f.logFormat == logJSON && level.UnmarshalText([]byte(f.logLevel)) == nil:
		return jsonLogger(out, level), nil
	}
	return Logger(out, f.logLevel)
}

// jsonLogger writes one object per line. Durations are text such as 1.5s, as in the text format.
func jsonLogger(out io.Writer, level slog.Level) *slog.Logger {
	return slog.New(slog.NewJSONHandler(out, &slog.HandlerOptions{Level: level, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Value.Kind() == slog.KindDuration {
			a.Value = slog.StringValue(a.Value.String())
		}
		return a
	}}))
}

// note writes a message for the operator, whatever the log level is.
func (p *Process) note(text string) {
	if p.logFormat != logJSON {
		_, _ = io.WriteString(p.Out, text+"\n") // there is nowhere to report a failure
		return
	}
	log := jsonLogger(p.Out, slog.LevelInfo)
	if text, failed := strings.CutPrefix(text, "error: "); failed {
		log.Error(text)
		return
	}
	log.Info(strings.TrimSpace(text))
}

// LogFailure logs the error that ends the process if the log is JSON, and reports whether it did.
// Otherwise the caller prints the error.
func (p *Process) LogFailure(err error) bool {
	if p.logFormat == logJSON && err != nil {
		p.notef("error: %v", err)
		return true
	}
	return false
}
