package cmdline

import (
	"errors"

	"github.com/spf13/cobra"
)

// Output gives a command and those below it the flag -o.
func Output(cmd *cobra.Command, json *bool) {
	cmd.PersistentFlags().FuncP("output", "o", "`FORMAT` of the result: text (default) or json", func(format string) error {
		if *json = format == "json"; !*json && format != "text" && format != "table" {
			return errors.New("want text or json")
		}
		return nil
	})
	formats := cobra.FixedCompletions([]string{"text", "json"}, cobra.ShellCompDirectiveNoFileComp)
	_ = cmd.RegisterFlagCompletionFunc("output", formats) // the flag exists and is new
}

// JSONSwitch adds --json, a hidden spelling of -o json, to a command that was released with it.
func JSONSwitch(cmd *cobra.Command, json *bool) {
	cmd.PersistentFlags().BoolVar(json, "json", false, "")
	cmd.Flag("json").Hidden = true
}
