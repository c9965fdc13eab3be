package hosting

import (
	"context"
	"log/slog"
)

// Notify logs a change of the task's condition. Unlike Log, it has no limit on its rate.
func (t *Task) Notify(level slog.Level, message string, args ...any) {
	t.log.Log(context.Background(), level, message, args...)
}
