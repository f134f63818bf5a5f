package lint

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	load "golang.org/x/tools/go/packages"

	"skylark/internal/testkit/short"
)

// The other platforms' types are checked from the source, since `make vet-cross` compiles every dependency for each.
func TestTypesOnOtherPlatforms(t *testing.T) {
	short.Skip(t, "it reads the source of every dependency")
	sources(t) // go test repeats a test only if it has looked at what changed
	for _, platform := range []string{"darwin/arm64", "linux/arm64"} {
		t.Run(platform, func(t *testing.T) {
			system, arch, _ := strings.Cut(platform, "/")
			loaded, err := load.Load(&load.Config{
				Mode: load.NeedName | load.NeedImports | load.NeedDeps | load.NeedTypes | load.NeedTypesSizes,
				Dir:  root(t), Tests: true, BuildFlags: []string{"-tags=iouring"},
				Env: append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0"),
			}, "./...")
			require.NoError(t, err)
			require.NotEmpty(t, loaded)
			for p := range load.Postorder(loaded) {
				for _, err := range p.Errors {
					t.Error(err)
				}
			}
		})
	}
}
