package postgres

import (
	"context"
	"fmt"
	"regexp"
	"strings"
)

var (
	// standbyList matches synchronous_standby_names in the forms with a count, and captures the names.
	standbyList = regexp.MustCompile(`(?is)^\s*(?:first|any)?\s*\d+\s*\((.*)\)\s*$`)
	standbyName = regexp.MustCompile(`"(?:[^"]|"")*"|[^\s,]+`)
)

// checkNotSynchronous fails if the server would take the reader for a synchronous standby. Every commit
// would then wait for the reader's next confirmation, and none for the real standby.
func (db *database) checkNotSynchronous(ctx context.Context) error {
	var setting, application string
	err := db.pool.QueryRow(ctx, "SELECT current_setting('synchronous_standby_names'), current_setting('application_name')").Scan(&setting, &application)
	if err != nil {
		return fmt.Errorf("read synchronous_standby_names: %w", err)
	}
	names := setting
	if match := standbyList.FindStringSubmatch(setting); match != nil {
		names = match[1]
	}
	for _, name := range standbyName.FindAllString(names, -1) {
		if name = strings.ReplaceAll(strings.Trim(name, `"`), `""`, `"`); name == "*" || strings.EqualFold(name, application) {
			return fmt.Errorf("synchronous_standby_names is '%s', which matches the reader (%s), so commits would wait for it instead of a standby; "+
				"the reader does not connect until the setting lists only the standbys, by their application_name", setting, application)
		}
	}
	return nil
}
