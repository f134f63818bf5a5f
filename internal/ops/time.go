package ops

import (
	"context"
	"strconv"
	"strings"
	"time"

	"skylark/internal/clock"
)

// ParseTime reads "now", an age such as 90m or 2d, a date in the local zone, RFC 3339, mqadmin's format, or milliseconds
// since 1970.
func ParseTime(text string, now time.Time) (time.Time, error) {
	if text = strings.TrimSpace(text); text == "now" {
		return now, nil
	}
	if millis, err := strconv.ParseInt(text, 10, 64); err == nil {
		const year1973 = 1e11 // anything smaller is probably in seconds, or an offset
		if millis != 0 && millis < year1973 {
			return time.Time{}, Invalidf("time %s is too small for milliseconds since 1970", text)
		}
		return time.UnixMilli(millis), nil
	}
	age := strings.TrimPrefix(text, "-")
	if days, err := strconv.ParseUint(strings.TrimSuffix(age, "d"), 10, 14); err == nil {
		return now.AddDate(0, 0, -int(days)), nil
	}
	if d, err := time.ParseDuration(age); err == nil && d >= 0 && age[0] != '+' && now.Add(-d).Unix() >= 0 {
		return now.Add(-d), nil
	}
	date := strings.NewReplacer("#", "T", " ", "T").Replace(text)
	if at := len(time.DateTime); len(date) > at && date[at] == ':' { // mqadmin's milliseconds
		date = date[:at] + "." + date[at+1:]
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, date, now.Location()); err == nil && t.Unix() >= 0 {
			return t, nil
		}
	}
	return time.Time{}, Invalidf("%q is not a time; use now, an age like 2h, 2030-01-31 18:00, RFC 3339 or milliseconds", text)
}

// fromMillis returns the zero time for a timestamp that is not set.
func fromMillis(millis int64) time.Time {
	const year9999 = 2534e11 // JSON has no later time, and a producer can claim any
	if millis <= 0 || millis > year9999 {
		return time.Time{}
	}
	return time.UnixMilli(millis)
}

func seconds(millis int64) float64 { return float64(millis) / 1000 }

// Wait reports whether d has passed before the end of ctx.
func Wait(ctx context.Context, d time.Duration) bool {
	return clock.Sleep(clock.System, d, nil, ctx.Done())
}
