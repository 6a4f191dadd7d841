package browsertest

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Tab is a page that a test operates as a user does, in real time. It speaks the DevTools protocol over a pipe.
// Its exported methods fail the test on any error. It has one request in flight at a time, so only one goroutine may use it.
type Tab struct {
	t             *testing.T
	requests      *os.File      // the pipe to the browser
	answers       *bufio.Reader // the pipe from the browser, which also carries events
	session       string        // the page's session; "" until NewTab has attached to it, and requests then go to the browser itself
	lastRequestID int           // requests are numbered from 1, and an answer repeats the ID of its request
}

// NewTab starts the browser, and opens an address in it. The browser ends with the test.
func (b Browser) NewTab(t *testing.T, url string) *Tab {
	t.Helper()
	browserReads, requests, err := os.Pipe()
	require.NoError(t, err)
	answers, browserWrites, err := os.Pipe()
	require.NoError(t, err)
	// The context kills a browser that hangs. browserTimeout limits its whole life, and not a single call.
	ctx, cancel := context.WithTimeout(context.Background(), browserTimeout)
	cmd := b.command(ctx, t, "--remote-debugging-pipe")
	cmd.ExtraFiles = []*os.File{browserReads, browserWrites} // The browser expects them as the descriptors 3 and 4.
	require.NoError(t, cmd.Start())
	// The browser has its own copies of these two ends. Closing the test's copies lets a read of answers end when the browser does.
	browserReads.Close()
	browserWrites.Close()
	t.Cleanup(func() {
		requests.Close() // The browser ends when its pipe does.
		_ = cmd.Wait()   // The test has its result by now.
		answers.Close()
		cancel()
	})
	tab := &Tab{t: t, requests: requests, answers: bufio.NewReader(answers)}
	// The first call opens a page, which DevTools calls a target, and fills TargetID. The second fills SessionID. With flatten, a
	// request addresses the page simply by carrying that ID.
	var opened struct{ TargetID, SessionID string }
	tab.Call("Target.createTarget", map[string]any{"url": "about:blank"}, &opened)
	tab.Call("Target.attachToTarget", map[string]any{"targetId": opened.TargetID, "flatten": true}, &opened)
	tab.session = opened.SessionID
	// The page is to behave as if its window had the focus, although the browser shows none.
	tab.Call("Emulation.setFocusEmulationEnabled", map[string]any{"enabled": true}, nil)
	tab.load("Page.navigate", map[string]any{"url": url})
	return tab
}

// Call calls a method of the DevTools protocol, and decodes the answer into result, unless result is nil.
func (tab *Tab) Call(method string, params map[string]any, result any) {
	tab.t.Helper()
	require.NoError(tab.t, tab.tryCall(method, params, result))
}

// tryCall is Call, but returns the error. It sends a request, and reads messages until its answer comes.
// Each message is JSON that ends with a zero byte.
func (tab *Tab) tryCall(method string, params map[string]any, result any) error {
	tab.lastRequestID++
	request, err := json.Marshal(struct {
		ID      int            `json:"id"`
		Session string         `json:"sessionId,omitempty"`
		Method  string         `json:"method"`
		Params  map[string]any `json:"params,omitempty"`
	}{tab.lastRequestID, tab.session, method, params})
	if err != nil {
		return err
	}
	if _, err := tab.requests.Write(append(request, 0)); err != nil {
		return err
	}
	for { // The pipe closes when the browser's time is up.
		message, err := tab.answers.ReadBytes(0)
		if err != nil {
			return fmt.Errorf("the browser has ended during %s: %w", method, err)
		}
		var answer struct {
			ID            int
			Result, Error json.RawMessage
		}
		switch err := json.Unmarshal(message[:len(message)-1], &answer); {
		case err != nil:
			return err
		case answer.ID != tab.lastRequestID:
			continue // The message is an event.
		case answer.Error != nil:
			return fmt.Errorf("%s: %s", method, answer.Error)
		case result == nil:
			return nil
		default:
			return json.Unmarshal(answer.Result, result)
		}
	}
}

// Eval returns the value of a JavaScript expression, as JSON decodes it. It waits for a promise.
func (tab *Tab) Eval(expression string) any {
	tab.t.Helper()
	value, err := tab.tryEval(expression)
	require.NoError(tab.t, err)
	return value
}

// tryEval is Eval, but returns the error, which may be an exception of the script. The script runs as if the user had triggered it.
func (tab *Tab) tryEval(expression string) (any, error) {
	var answer struct {
		Result           struct{ Value any }
		ExceptionDetails json.RawMessage
	}
	err := tab.tryCall("Runtime.evaluate", map[string]any{"expression": expression, "returnByValue": true, "awaitPromise": true, "userGesture": true}, &answer)
	if answer.ExceptionDetails != nil {
		err = fmt.Errorf("%s: %s", expression, answer.ExceptionDetails)
	}
	return answer.Result.Value, err
}

// Await waits until a JavaScript expression is true, also across a reload. It fails the test after a minute. Errors before
// that are ignored, since an expression may throw while the page loads.
func (tab *Tab) Await(expression string) {
	tab.t.Helper()
	var err error
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		var holds any
		holds, err = tab.tryEval("Boolean(" + expression + ")")
		if holds == true {
			return
		}
	}
	tab.t.Fatalf("%s has not become true (error: %v). The page shows:\n%s", expression, err, tab.Text("body"))
}

// Text returns the visible text of the elements that a CSS selector finds, with a line break after each.
func (tab *Tab) Text(selector string) string {
	tab.t.Helper()
	return tab.Eval(tab.textOf(selector)).(string)
}

// AwaitText waits until Text contains a text.
func (tab *Tab) AwaitText(selector, text string) {
	tab.t.Helper()
	tab.Await(tab.textOf(selector) + ".includes(" + tab.literal(text) + ")")
}

// textOf, element and literal return JavaScript expressions: for Text, for the first element of a selector, and for a string.
func (tab *Tab) textOf(selector string) string {
	return "[...document.querySelectorAll(" + tab.literal(selector) + `)].filter(e => e.checkVisibility()).map(e => e.innerText + "\n").join("")`
}

func (tab *Tab) element(selector string) string {
	return "document.querySelector(" + tab.literal(selector) + ")"
}

func (tab *Tab) literal(text string) string {
	literal, err := json.Marshal(text)
	require.NoError(tab.t, err)
	return string(literal)
}

// Click clicks the first element that a selector finds.
func (tab *Tab) Click(selector string) {
	tab.t.Helper()
	tab.Eval(tab.element(selector) + ".click()")
}

// Set gives a field or a menu a value, and fires its change event.
func (tab *Tab) Set(selector, value string) {
	tab.t.Helper()
	tab.Eval("Object.assign(" + tab.element(selector) + ", {value: " + tab.literal(value) + `}).dispatchEvent(new Event("change"))`)
}

// Upload chooses a file in a file input.
func (tab *Tab) Upload(selector, file string) {
	tab.t.Helper()
	// Unlike Eval, this call returns a handle of the element (ObjectID) and not its value.
	var found struct{ Result struct{ ObjectID string } }
	tab.Call("Runtime.evaluate", map[string]any{"expression": tab.element(selector)}, &found)
	tab.Call("DOM.setFileInputFiles", map[string]any{"files": []string{file}, "objectId": found.Result.ObjectID}, nil)
}

// PressTab moves the keyboard's focus to the next element.
func (tab *Tab) PressTab() {
	tab.t.Helper()
	for _, kind := range []string{"keyDown", "keyUp"} {
		tab.Call("Input.dispatchKeyEvent", map[string]any{"type": kind, "key": "Tab", "windowsVirtualKeyCode": 9}, nil)
	}
}

// Reload loads the page again.
func (tab *Tab) Reload() {
	tab.t.Helper()
	tab.load("Page.reload", nil)
}

// load calls a method that replaces the document, and waits for the new one.
func (tab *Tab) load(method string, params map[string]any) {
	tab.t.Helper()
	tab.Eval("window.isReplaced = true") // Only the old document has this mark.
	tab.Call(method, params, nil)
	tab.Await(`!window.isReplaced && document.readyState == "complete"`)
}

// RequireWhole fails the test if anything is clipped in a window as wide as a phone (390 pixels) or a laptop (1280). The window keeps
// the latter width.
func (tab *Tab) RequireWhole() {
	tab.t.Helper()
	for _, width := range []int{390, 1280} {
		tab.Call("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false}, nil)
		// layoutScript is layout.js. Its function clipped lists the elements that stick out sideways or whose content is cut off.
		require.Empty(tab.t, tab.Eval("(() => {"+layoutScript+"return clipped(window)})()"), "at %d pixels", width)
	}
}
