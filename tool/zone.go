package tool

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
	_ "time/tzdata" // an image has no files of time zones
)

// zoneOf returns the zone of a value of TZ that Go would take for UTC, and nil for one that Go knows.
func zoneOf(value string) (*time.Location, error) {
	name := strings.TrimPrefix(value, ":")
	if _, err := time.LoadLocation(name); err == nil || name == "/etc/localtime" {
		return nil, nil
	}
	data := posixZone(name)
	if filepath.IsAbs(name) {
		data, _ = os.ReadFile(name) // what is missing is no zone
	} else if strings.HasPrefix(name, "GMT+") || strings.HasPrefix(name, "GMT-") { // Java counts these eastward
		data = posixZone(strings.NewReplacer("+", "-", "-", "+").Replace(name))
	}
	if zone, err := time.LoadLocationFromTZData(name, data); err == nil && time.Now().In(zone).Format("MST") != "?" {
		return zone, nil
	}
	return nil, fmt.Errorf("TZ=%q is not a known time zone; use a name such as Asia/Shanghai or UTC", value)
}

// posixZone wraps a rule such as CST-8 in a zone file (RFC 8536). If the rule is not valid, the zone is called "?".
func posixZone(rule string) []byte {
	block := "TZif2" + strings.Repeat("\x00", 15+4*4) + "\x00\x00\x00\x01\x00\x00\x00\x02" + strings.Repeat("\x00", 6) + "?\x00"
	return []byte(block + block + "\n" + rule + "\n")
}
