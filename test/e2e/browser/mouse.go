package browser

import (
	"context"
	"fmt"
	"strings"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// Point is a place in the window.
type Point struct{ X, Y float64 }

const locateButton = `(() => {
	const top = [...document.querySelectorAll('main, dialog[open], :popover-open')].pop();
	const buttons = [...top.querySelectorAll('button')].filter((b) => b.checkVisibility());
	const button = buttons.find((b) => b.textContent === %[1]q) ?? buttons.find((b) => b.textContent.startsWith(%[1]q));
	button?.scrollIntoView({ block: 'center', behavior: 'instant' });
	const box = button?.getBoundingClientRect();
	return box ? (box.x + box.width / 2) + ' ' + (box.y + box.height / 2) : '';
})()`

// Locate scrolls to the button with a text, or else with that beginning, in the top dialog if there is one.
func (b *Browser) Locate(text string) Point {
	b.T.Helper()
	var at Point
	evaluate := b.inFrame
	if evaluate == nil {
		evaluate = b.Evaluate
	}
	await.For(b.T, "the button "+text, func() bool {
		_, err := fmt.Sscan(strings.Trim(evaluate(fmt.Sprintf(locateButton, text)), `"`), &at.X, &at.Y)
		return err == nil
	})
	return at
}

// Leave calls do, and waits until another page has loaded. Unlike Navigate, it lets one navigation replace another.
func (b *Browser) Leave(do func()) {
	b.T.Helper()
	b.Evaluate(`window.isOld = true`)
	do()
	await.For(b.T, "the next page", func() bool {
		isNew, err := chromedp.Run(b.ctx, chromedp.Evaluate[bool](`!window.isOld && document.readyState === 'complete'`))
		return err == nil && isNew
	})
}

// Click presses and releases the mouse button. count is 2 for the second click of a double click.
func (b *Browser) Click(at Point, count int64) {
	b.T.Helper()
	for _, kind := range []input.DispatchMouseEventType{
		input.DispatchMouseEventTypeMousePressed, input.DispatchMouseEventTypeMouseReleased,
	} {
		b.Do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
			_, err := cdp.Call(ctx, t, input.DispatchMouseEvent, input.DispatchMouseEventParams{
				Type: kind, X: at.X, Y: at.Y, Button: input.MouseButtonLeft, ClickCount: count,
			})
			return err
		}))
	}
}

// DisableScripts stops the pages' own scripts. Evaluate still works.
func (b *Browser) DisableScripts() {
	b.T.Helper()
	b.Do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		disabled := emulation.SetScriptExecutionDisabledParams{Value: true}
		_, err := cdp.Call(ctx, t, emulation.SetScriptExecutionDisabled, disabled)
		return err
	}))
}
