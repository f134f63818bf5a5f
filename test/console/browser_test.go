package console

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type browser struct {
	t   *testing.T
	ctx context.Context
}

// browse opens the console. A script error, or anything that the content security policy blocks, fails the test.
func browse(t *testing.T, url string) *browser {
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.DisableGPU, chromedp.WSURLReadTimeout(waitLimit),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("accept-lang", "en-US"),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))
	if path := os.Getenv("CHROMIUM"); path != "" {
		options = append(options, chromedp.ExecPath(path))
	}
	ctx, release := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, closeTab := chromedp.NewContext(ctx)
	t.Cleanup(func() { closeTab(); release() })
	b := &browser{t, ctx}
	require.NoError(t, chromedp.Do(ctx, chromedp.EmulateViewport(1360, 800)))
	_, err := chromedp.Call(ctx, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: `
		for (const kind of ['error', 'unhandledrejection', 'securitypolicyviolation'])
			addEventListener(kind, e => sessionStorage.fault = e.message ?? e.reason?.stack ?? e.violatedDirective)`})
	require.NoError(t, err)
	require.NoError(t, chromedp.Do(ctx, chromedp.Navigate(url)))
	t.Cleanup(func() { require.Empty(t, b.eval(`return sessionStorage.fault`)) })
	b.eval(`document.querySelector('aside footer').focus()`)
	return b
}

// attempt runs the body of a function, in which root is the open dialog, or else the page.
func (b *browser) attempt(t require.TestingT, script string) string {
	result, err := chromedp.Run(b.ctx, chromedp.Evaluate[string](
		`String((root => {`+script+`})(document.querySelector('dialog[open]') ?? document.body) ?? '')`))
	require.NoError(t, err, script)
	return result
}

// eval repeats a script until it does not throw.
func (b *browser) eval(format string, args ...any) (result string) {
	b.t.Helper()
	eventually(b.t, func(t *assert.CollectT) { result = b.attempt(t, fmt.Sprintf(format, args...)) })
	return result
}

func (b *browser) open(page string) {
	b.eval(`document.querySelector('main').replaceChildren(); history.pushState(null, '', %q);
		dispatchEvent(new Event('hashchange'))`, "#"+page)
}

// click presses the last button or link with a text, and waits for the form that it may submit.
func (b *browser) click(text string) {
	b.t.Helper()
	b.eval(`[...root.querySelectorAll('a, button:enabled')].findLast(e => e.innerText === %q).click()`, text)
	b.eval(`if (document.querySelector('[aria-busy]')) throw 'busy'`)
}

// enter takes names and values of fields. It toggles a checkbox.
func (b *browser) enter(pairs ...string) {
	b.t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		b.eval(`const e = root.querySelector('[name="%s"]');
			if (e.type === 'checkbox') return e.click();
			e.value = %q;
			for (const kind of ['input', 'change']) e.dispatchEvent(new Event(kind, {bubbles: true}))`, pair[0], pair[1])
	}
}

// see waits until the visible text, with all white space as single spaces, matches the patterns.
func (b *browser) see(patterns ...string) {
	b.t.Helper()
	eventually(b.t, func(t *assert.CollectT) {
		text := b.attempt(t, `return root.innerText.replace(/\s+/g, ' ')`)
		for _, pattern := range patterns {
			require.Regexp(t, pattern, text)
		}
	})
}

func (b *browser) picture(name string) {
	if dir := os.Getenv("SCREENSHOTS"); dir != "" {
		if os.Getenv("NAMESRV") != "" {
			name = "java-" + name
		}
		b.eval(`document.getElementById('toasts').replaceChildren()`)
		png, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
		require.NoError(b.t, err)
		require.NoError(b.t, os.WriteFile(filepath.Join(dir, name+".png"), png, 0o644))
	}
}
