// Command cold runs the suite's workload cold-catchup in another shape, on a broker of its own.
//
//	go run ./bench/cold -skylark bin/skylark -dir DIR [flags] [key=value of the broker ...]
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"time"

	"skylark/bench/internal/coldload"
	"skylark/bench/suite"
)

func main() {
	binary := flag.String("skylark", "bin/skylark", "`FILE`: the program")
	dir := flag.String("dir", "", "`DIR` for the store")
	keep := flag.Bool("keep", false, "keep the store")
	fileMiB := flag.Int("file-mib", 256, "`N` MiB a file of the log")
	rounds := flag.Int("rounds", 3, "`N` rounds")
	flag.Float64Var(&coldload.GiB, "gib", 6, "`N` GiB of cold messages")
	flag.IntVar(&coldload.Size, "size", 4096, "`N` bytes a cold body")
	flag.Float64Var(&coldload.Rate, "rate", 2000, "`N` messages of 1 KiB a second that are sent")
	flag.DurationVar(&coldload.Alone, "time", 8*time.Second, "of the sends without a consumer")
	flag.IntVar(&coldload.Consumers, "consumers", 1, "`N` connections of the consumer")
	flag.Int("port", 0, "ignored: the broker takes a free port")
	flag.String("low", "", "ignored: the consumer runs in this process")
	if flag.Parse(); *dir == "" || coldload.Size < 1 {
		log.Fatal("cold: give -dir, and a -size above 0")
	}
	settings := append([]string{"storePathRootDir=" + *dir, fmt.Sprint("mappedFileSizeCommitLog=", *fileMiB<<20)},
		flag.Args()...)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	r, err := suite.Run(ctx, suite.Options{Only: []string{"cold-catchup"}, Rounds: *rounds, Args: os.Args,
		Targets: []suite.Target{{Name: "skylark", Binary: *binary, Settings: settings}}})
	if stop(); err == nil {
		err = r.Markdown(os.Stdout)
	}
	if err == nil && len(r.Problems) > 0 {
		err = errors.New(r.Problems[0])
	}
	if err == nil && !*keep {
		err = os.RemoveAll(*dir)
	}
	if err != nil {
		log.Fatal(err)
	}
}
