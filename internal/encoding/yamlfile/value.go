package yamlfile

import (
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	yaml "go.yaml.in/yaml/v3"

	"github.com/spacegrid/spacegrid/internal/encoding/spelling"
)

// plainText matches what needs no quotes, in a flow list too, unless it is a word for null.
var plainText = regexp.MustCompile(`^[A-Za-z0-9/.]([A-Za-z0-9/._:@=+-]*[A-Za-z0-9/._])?$`)

// Bool parses the words for true and false of YAML 1.1 and of package flag.
func Bool(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	case "false", "f", "no", "n", "off", "0":
		return false, nil
	}
	return false, fmt.Errorf("%.40q is neither true nor false", text)
}

// Int parses a decimal integer. Leading zeros do not make it octal.
func Int(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0, fmt.Errorf("%.40q is not a whole number", text)
	}
	return n, nil
}

// Duration parses a duration. Only 0 needs no unit.
func Duration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err == nil {
		return d, nil
	}
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		return 0, fmt.Errorf("the duration %.40s has no unit: write %.40[1]ss, %.40[1]sm or %.40[1]sh", text)
	}
	return 0, fmt.Errorf("%.40q is not a duration, such as 500ms, 90s, 10m or 24h", text)
}

// Size parses a number of bytes, such as 64MiB. It refuses a comma, which may be a decimal sign.
func Size(text string) (int64, error) {
	n, err := humanize.ParseBytes(text)
	if err != nil || n > math.MaxInt64 || strings.Contains(text, ",") {
		return 0, fmt.Errorf("%.40q is not a size, such as 64MiB or 1.5GiB", text)
	}
	return int64(n), nil
}

// Quote returns text as a YAML scalar on one line, which [Entry.Text] reads back.
func Quote(text string) string {
	if plainText.MatchString(text) && !strings.EqualFold(text, "null") {
		return text
	}
	return strconv.Quote(text)
}

// Equal reports whether two documents differ at most in layout, comments and the order of keys.
func Equal(a, b string) bool {
	var x, y any
	return a == b || yaml.Unmarshal([]byte(a), &x) == nil && yaml.Unmarshal([]byte(b), &y) == nil && reflect.DeepEqual(x, y)
}

// Nearest returns the name with the smallest edit distance to word.
func Nearest(word string, names []string) string {
	return spelling.Nearest(word, names)
}
