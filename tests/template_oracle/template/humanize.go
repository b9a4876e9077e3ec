package template

import (
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// humanizeDuration formats seconds as in "1d 2h 3m 4s", "12.35s" or "123.5ms".
func humanizeDuration(value any) (string, error) {
	if text, ok := value.(string); ok {
		parsed, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return "", err
		}
		value = parsed
	}
	switch number := value.(type) {
	case time.Duration:
		return formatSeconds(number.Seconds()), nil
	case int, int64, float64:
		return formatSeconds(reflect.ValueOf(number).Convert(reflect.TypeFor[float64]()).Float()), nil
	}
	return "", fmt.Errorf("can't convert %T to float", value)
}

func formatSeconds(seconds float64) string {
	if math.IsNaN(seconds) || math.IsInf(seconds, 0) {
		return fmt.Sprint(seconds)
	}
	if math.Abs(seconds) < 60 {
		units := strings.Fields("s ms us ns ps fs as zs ys")
		for len(units) > 1 && seconds != 0 && math.Abs(seconds) < 1 {
			seconds, units = seconds*1000, units[1:]
		}
		return fmt.Sprintf("%.4g%s", seconds, units[0])
	}
	var parts []string
	left := int64(math.Abs(seconds))
	for i, size := range []int64{86400, 3600, 60, 1} {
		if left >= size || parts != nil {
			parts = append(parts, fmt.Sprintf("%d%c", left/size, "dhms"[i]))
		}
		left %= size
	}
	if seconds < 0 {
		parts[0] = "-" + parts[0]
	}
	return strings.Join(parts, " ")
}
