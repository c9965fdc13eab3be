package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/spacegrid/spacegrid/grid/space"
	"github.com/spacegrid/spacegrid/internal/connect/source"
)

// A key is certainly valid if the texts of its columns have between minSafeKeyBytes and maxSafeKeyBytes in all. The text of an empty
// bytea has two bytes, and a key may repeat a column in its tag and escape every byte.
const (
	minSafeKeyBytes = 3
	maxSafeKeyBytes = space.MaxKeyBytes / 4
)

var _ source.KeylessFinder = (*database)(nil)

// HasKeylessRows implements source.KeylessFinder. The database scans the table for candidates, and the codec decides.
func (db *database) HasKeylessRows(ctx context.Context, index int) (found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err = db.withTable(ctx, index, func(t *table) error {
		var lengths []string
		for _, name := range t.keyColumns() {
			lengths = append(lengths, fmt.Sprintf("octet_length(%s::text)", quote(name)))
		}
		query := fmt.Sprintf("%s AND (%s BETWEEN %d AND %d) IS NOT TRUE", t.selectRows(), strings.Join(lengths, " + "), minSafeKeyBytes, maxSafeKeyBytes)
		return db.query(ctx, t, query, nil, func(columns [][]byte) {
			_, err := t.codec.AppendKey(nil, columns)
			found = found || err != nil
		})
	})
	return found, err
}
