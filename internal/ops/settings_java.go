package ops

import (
	"reflect"
	"slices"
	"strconv"
	"strings"

	"skylark/config"
)

// javaDefaults are those of Java 5.5 that are not Skylark's, or are written differently.
var javaDefaults = map[string]string{
	"appendTopicForTimerDeleteKey": "false", "enableLmqQuota": "false", "transferMsgByHeap": "true",
	"batchDeleteSubscriptionGroupMaxRate": "10.0", "batchDeleteTopicMaxRate": "10.0",
	"controllerHeartBeatTimeoutMills": "10000", "haMaxTimeSlaveNotCatchup": "15000", "transactionMetricFlushInterval": "10000",
}

// areJavas reports whether settings lack a key that every release of Skylark lists.
func areJavas(settings map[string]string) bool { return settings["tls.server.mode"] == "" }

func isOwnKey(key string) bool {
	return slices.ContainsFunc(reflect.VisibleFields(reflect.TypeFor[config.OwnConfig]()),
		func(f reflect.StructField) bool { return f.Tag.Get("prop") == key })
}

// checkForJava stands in for a broker that reports success when it ignores a malformed number, or takes a word for false.
func checkForJava(key, old, value string) error {
	isBool := func(text string) bool { return strings.EqualFold(text, "true") || strings.EqualFold(text, "false") }
	isWhole := func(text string) bool { _, err := strconv.ParseInt(text, 10, 64); return err == nil }
	switch info, text := keyInfos()[key], strings.TrimLeft(value, " "); {
	case isBool(old) && !isBool(text):
		return Invalidf("%s=%s: want true or false", key, value)
	case (info.Unit != "" || info.Change == noEffect && isWhole(info.Default)) && isWhole(old) && !isWhole(text):
		return Invalidf("%s=%s: want a whole number", key, value)
	}
	return nil
}
