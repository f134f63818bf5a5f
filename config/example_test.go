package config_test

import (
	"fmt"

	"skylark/config"
)

func ExampleSet_Load() {
	file, err := config.Parse("fileReservedTime=48\nflushDiskTyp=SYNC_FLUSH", "broker.conf")
	if err != nil {
		panic(err)
	}
	settings := config.NewBrokerSet()
	warnings, err := settings.Load(file)
	if err != nil {
		panic(err)
	}
	fmt.Println(settings.Store().FileReservedTime, "hours; unknown key:", warnings[0].Key)
	// Output: 48 hours; unknown key: flushDiskTyp
}
