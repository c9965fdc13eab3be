package pgtable

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"
)

// sqlIdentifier matches a quoted or a bare identifier, with the blanks around it.
const sqlIdentifier = `\s*("(?:[^"]|"")+"|[^".\s]+)\s*`

var sqlName = regexp.MustCompile(`^(?:(?:` + sqlIdentifier + `\.)?` + sqlIdentifier + `\.)?` + sqlIdentifier + `$`)

// ParseName splits the name of a table as users write it: "table" or "schema.table", case-sensitive.
// A name with a double quote in it is read as SQL, so its unquoted parts become lower case. The last
// part of the result is the table, and Sanitize quotes the whole for a statement.
func ParseName(name string) (pgx.Identifier, error) {
	if !strings.Contains(name, `"`) {
		return strings.SplitN(name, ".", 2), nil
	}
	match := sqlName.FindStringSubmatch(name)
	if match == nil {
		return nil, fmt.Errorf(`%s is not the name of a table; write table, schema.table or "schema"."table"`, name)
	}
	var parts pgx.Identifier
	for _, part := range match[1:] {
		if strings.HasPrefix(part, `"`) {
			parts = append(parts, strings.ReplaceAll(part[1:len(part)-1], `""`, `"`))
		} else if part != "" {
			parts = append(parts, strings.Map(lowerASCII, part))
		}
	}
	return parts, nil
}

// lowerASCII folds a letter as PostgreSQL does in a UTF-8 database.
func lowerASCII(r rune) rune {
	if r >= 'A' && r <= 'Z' {
		return r - 'A' + 'a'
	}
	return r
}
