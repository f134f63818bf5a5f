package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"skylark/internal/cmdline"
	"skylark/internal/cmdline/termjson"
	"skylark/internal/ops"
)

const (
	tailInterval     = 300 * time.Millisecond
	progressInterval = time.Second
)

func (r *runner) run(ctx context.Context, target ops.Target, op ops.Operation, args any) error {
	if a, ok := args.(*ops.TailArgs); ok {
		return r.follow(ctx, target, a)
	}
	s := ops.NewSession(target)
	if a, ok := args.(interface{ Pages() *ops.Paging }); ok {
		return r.list(ctx, s, op, args, a.Pages())
	}
	slow := time.AfterFunc(progressInterval, func() {
		if r.term.Interactive {
			fmt.Fprintln(r.term.Err, "working…")
		}
	})
	result, err := op.Run(ctx, s, args)
	slow.Stop()
	if plan, ok := result.(*ops.Plan); ok && !r.dryRun {
		if err := r.confirm(ctx, s, plan); err != nil {
			return err
		}
		_ = r.warn(s) // a plan may run for long, and the user may have to act meanwhile
		plan.Waiting = func(reason string) { fmt.Fprintln(r.term.Err, "waiting:", cmdline.Printable(reason, "")) }
		err = plan.Run(ctx, r.progress())
	}
	if result != nil {
		err = cmp.Or(err, r.print(result))
	}
	return cmp.Or(err, r.warn(s))
}

// Warn prints a session's warnings, and returns ErrPartial if a server's share is missing.
func Warn(w io.Writer, s *ops.Session) error {
	warnings, partial := s.Warnings()
	for _, text := range warnings {
		fmt.Fprintln(w, "warning:", cmdline.Printable(text, ""))
	}
	if partial {
		return ErrPartial
	}
	return nil
}

// warn is Warn without the lines that it has printed before.
func (r *runner) warn(s *ops.Session) error {
	var all strings.Builder
	err := Warn(&all, s)
	for line := range strings.Lines(all.String()) {
		if !slices.Contains(r.warned, line) {
			r.warned = append(r.warned, line)
			fmt.Fprint(r.term.Err, line)
		}
	}
	return err
}

func (r *runner) confirm(ctx context.Context, s *ops.Session, plan *ops.Plan) error {
	if !plan.Destructive || r.yes || len(plan.Steps) == 0 {
		return nil
	}
	if err := printText(r.term.Err, plan); err != nil {
		return err
	}
	_ = r.warn(s) // the user decides
	why := cmp.Or(plan.Question, "this cannot be undone")
	if !r.term.Interactive {
		return ops.Invalidf("%s, and there is no terminal to ask; add --yes", why)
	}
	fmt.Fprint(r.term.Err, strings.ToUpper(why[:1]), why[1:], ". Go on? [y/N] ")
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(r.term.In).ReadString('\n') // an error means no
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
	case word := <-answer:
		if word == "y" || word == "yes" {
			return nil
		}
	}
	return errors.New("nothing was changed")
}

func (r *runner) progress() func(done, total int) {
	last := time.Now()
	return func(done, total int) {
		if time.Since(last) >= progressInterval && done < total {
			last = time.Now()
			fmt.Fprintf(r.term.Err, "%d of %d steps\n", done, total)
		}
	}
}

func (r *runner) print(result any) error {
	if r.json {
		e := termjson.NewEncoder(r.term.Out)
		e.SetIndent("", "  ")
		e.SetEscapeHTML(false)
		return e.Encode(result)
	}
	if manifest, ok := result.(*ops.Manifest); ok {
		e := yaml.NewEncoder(r.term.Out)
		e.SetIndent(2)
		return cmp.Or(e.Encode(manifest), e.Close())
	}
	return printText(r.term.Out, result)
}

// follow prints new messages, one a line, until it is interrupted. After the first poll it outlasts errors.
func (r *runner) follow(ctx context.Context, target ops.Target, a *ops.TailArgs) error {
	for lastTrouble, first := "", true; ctx.Err() == nil; first = false {
		s, trouble := ops.NewSession(target), &strings.Builder{}
		tail, err := s.TailMessages(ctx, a)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && first:
			return err
		case err != nil:
			tail = &ops.Tail{Cursor: a.Cursor}
			fmt.Fprintln(trouble, "warning:", cmdline.Printable(err.Error(), ""))
		case first:
			fmt.Fprintf(r.term.Err, "following %s; Ctrl-C stops\n", a.Topic)
		}
		if _ = Warn(trouble, s); trouble.String() != lastTrouble {
			lastTrouble = trouble.String()
			fmt.Fprint(r.term.Err, lastTrouble)
		}
		for _, m := range tail.Items {
			if err := r.printLine(m); err != nil {
				return err
			}
		}
		if a.Cursor = tail.Cursor; len(tail.Items) == 0 && !tail.Behind || a.Sample {
			ops.Wait(ctx, tailInterval)
		}
	}
	return nil
}

func (r *runner) printLine(m *ops.Message) error {
	if r.json {
		return termjson.NewEncoder(r.term.Out).Encode(m)
	}
	line := fmt.Sprintf("%s  %s  %s/%d/%d  %s  %s", m.Stored.Format(timeLayout), m.ID, m.Broker, m.Queue, m.Offset,
		cmp.Or(m.Tag, "-"), bodyLine(m))
	_, err := fmt.Fprintln(r.term.Out, cmdline.Printable(line, ""))
	return err
}
