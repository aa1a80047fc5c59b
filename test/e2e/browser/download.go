package browser

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/chromedp"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// Download returns the file that the browser saves after an action.
func (b *Browser) Download(action func()) string {
	b.T.Helper()
	folder := b.T.TempDir()
	b.Do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, browser.SetDownloadBehavior, browser.SetDownloadBehaviorParams{
			Behavior: browser.SetDownloadBehaviorBehaviorAllow, DownloadPath: folder,
		})
		return err
	}))
	action()
	var text []byte
	await.For(b.T, "the download", func() bool {
		files, _ := filepath.Glob(filepath.Join(folder, "[^.]*"))
		if len(files) != 1 || strings.HasSuffix(files[0], ".crdownload") {
			return false
		}
		text, _ = os.ReadFile(files[0])
		return len(text) > 0
	})
	return string(text)
}
