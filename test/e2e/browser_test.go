package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// browser is a page in a real Chromium.
type browser struct {
	t   *testing.T
	ctx context.Context
	url string // of the admin listener
}

// companyHost is a name for 127.0.0.1 that the browser doesn't trust as it does localhost.
const companyHost = "tools.company.test"

// openBrowser starts a Chromium of the test's own.
func openBrowser(t *testing.T, url string) *browser {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.NoSandbox, chromedp.DisableGPU, chromedp.WindowSize(1280, 900),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-sync", true),
		chromedp.UserDataDir(t.TempDir()), chromedp.Flag("test-third-party-cookie-phaseout", true),
		chromedp.Flag("disable-site-isolation-trials", true), // makes iframes of other sites part of the same target
		chromedp.Flag("host-resolver-rules", "MAP "+companyHost+" 127.0.0.1"),
	)
	if path := os.Getenv("CDC_RELAY_TEST_CHROMIUM"); path != "" {
		options = append(options, chromedp.ExecPath(path))
	}
	allocator, endAllocator := chromedp.NewExecAllocator(t.Context(), options...)
	ctx, end := chromedp.NewContext(allocator)
	t.Cleanup(func() {
		end()
		endAllocator()
	})
	b := &browser{t: t, ctx: ctx, url: url}
	if err := chromedp.Do(ctx); err != nil {
		t.Fatalf("start Chromium (Debian's package chromium, or name one by CDC_RELAY_TEST_CHROMIUM): %v", err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			text, err := chromedp.Run(ctx, chromedp.Evaluate[string]("document.body.innerText"))
			t.Logf("the page says (%v):\n%s", err, text)
		}
	})
	return b
}

// do runs actions in the page.
func (b *browser) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	take(b, chromedp.Steps(steps...))
}

// take runs one action in the page and returns its result.
func take[T any](b *browser, step chromedp.Action[T]) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, time.Minute)
	defer cancel()
	got, err := chromedp.Run(ctx, step)
	if err != nil {
		b.t.Fatal(err)
	}
	return got
}

// navigate runs an action that navigates to another page, and waits for that page.
func (b *browser) navigate(step chromedp.Action[chromedp.Void], what string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, time.Minute)
	defer cancel()
	if _, err := chromedp.RunResponse(ctx, step); err != nil {
		b.t.Fatalf("%s: %v; the page says:\n%s", what, err, b.text())
	}
	b.do(chromedp.WaitReady("main"))
}

func (b *browser) open(path string) {
	b.t.Helper()
	b.do(chromedp.Navigate(b.url+path), chromedp.WaitReady("main"))
}

// press clicks the button with the given text, and waits for the next page.
func (b *browser) press(text string) {
	b.t.Helper()
	b.navigate(chromedp.Click(fmt.Sprintf(`//main//button[starts-with(normalize-space(.), %q)]`, text)), "press "+text)
}

func (b *browser) follow(text string) {
	b.t.Helper()
	b.navigate(chromedp.Click(fmt.Sprintf(`//a[starts-with(normalize-space(.), %q)]`, text)), "follow "+text)
}

// openDialog clicks the button that opens the popover with an id.
func (b *browser) openDialog(id string) {
	b.t.Helper()
	b.do(chromedp.Click(fmt.Sprintf("[popovertarget=%s]:not([popovertargetaction])", id)), chromedp.WaitVisible("#"+id))
}

func (b *browser) fill(selector, value string) {
	b.t.Helper()
	b.do(chromedp.SetValue(selector, value))
}

func (b *browser) text() string {
	b.t.Helper()
	return take(b, chromedp.Evaluate[string]("document.body.innerText"))
}

// awaitText waits until the page contains a text.
func (b *browser) awaitText(parts ...string) {
	b.t.Helper()
	for _, part := range parts {
		await.For(b.t, fmt.Sprintf("the page to say %q", part), func() bool { return strings.Contains(b.text(), part) })
	}
}

func (b *browser) signIn(name, token string) {
	b.t.Helper()
	b.open("/sign-in")
	b.fill("input[name=name]", name)
	b.fill("input[name=token]", token)
	b.press("Sign in")
}

// evaluate runs a script in the page and returns its value.
func (b *browser) evaluate(script string) string {
	b.t.Helper()
	return fmt.Sprint(take(b, chromedp.Evaluate[any](script)))
}

// screenshot saves a screenshot of the whole page, if CDC_RELAY_TEST_PICTURES names a
// directory for it: in light and dark, wide and as narrow as a phone.
func (b *browser) screenshot(name string) {
	b.t.Helper()
	dir := os.Getenv("CDC_RELAY_TEST_PICTURES")
	if dir == "" {
		return
	}
	for _, width := range []int64{1280, 390} {
		for _, scheme := range []string{"light", "dark"} {
			b.do(chromedp.EmulateViewport(width, 900), withColourScheme(scheme))
			png := take(b, chromedp.FullScreenshot(100))
			file := filepath.Join(dir, fmt.Sprintf("%s-%d-%s.png", name, width, scheme))
			if err := os.WriteFile(file, png, 0o644); err != nil {
				b.t.Fatal(err)
			}
			b.checkAccessibility(filepath.Base(file))
		}
	}
	b.do(chromedp.EmulateViewport(1280, 900), withColourScheme("light"))
}

const runAxe = `window.violations = null;
	axe.run().then((result) => {
		violations = result.violations.map((v) => v.id + ': ' + v.nodes[0].html.slice(0, 200) + v.nodes[0].failureSummary);
		if (document.documentElement.scrollWidth > innerWidth) violations.push('the page is wider than the screen');
	}); true`

// checkAccessibility runs axe-core, if CDC_RELAY_TEST_AXE names its script.
func (b *browser) checkAccessibility(view string) {
	b.t.Helper()
	path := os.Getenv("CDC_RELAY_TEST_AXE")
	if path == "" {
		return
	}
	if b.evaluate("'axe' in window") != "true" {
		script, err := os.ReadFile(path)
		if err != nil {
			b.t.Fatal(err)
		}
		b.evaluate(string(script) + "; true")
	}
	b.evaluate(runAxe)
	await.For(b.t, "axe", func() bool { return b.evaluate("violations !== null") == "true" })
	if found := b.evaluate(`violations.join('\n')`); found != "" {
		b.t.Errorf("%s:\n%s", view, found)
	}
}

// illustrate saves the top of the page as a picture for the docs, if CDC_RELAY_TEST_IMAGES names their directory.
func (b *browser) illustrate(name string, height int64) {
	b.t.Helper()
	dir := os.Getenv("CDC_RELAY_TEST_IMAGES")
	if dir == "" {
		return
	}
	b.do(chromedp.EmulateViewport(1120, height, chromedp.EmulateScale(1.5)), withColourScheme("light"))
	if err := os.WriteFile(filepath.Join(dir, name+".png"), take(b, chromedp.CaptureScreenshot()), 0o644); err != nil {
		b.t.Fatal(err)
	}
	b.do(chromedp.EmulateViewport(1280, 900))
}

// withColourScheme makes the page light or dark.
func withColourScheme(scheme string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
		})
		return err
	})
}
