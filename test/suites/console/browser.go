//go:build long

// Package console uses the web console of a running cluster in headless Chromium.
package console

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"
)

// browser is a Chromium process. It is controlled through a pair of pipes with messages of the DevTools protocol.
type browser struct {
	tb  testing.TB
	cmd *exec.Cmd
	in  *os.File

	mu      sync.Mutex
	last    int
	waiting map[int]chan message
	// problems are the errors in the browser's log, and requests to other hosts than this machine.
	problems []string
	ended    bool
}

// message is a request, an answer or an event.
type message struct {
	ID      int             `json:"id,omitempty"`
	Session string          `json:"sessionId,omitempty"`
	Method  string          `json:"method,omitempty"`
	Params  json.RawMessage `json:"params,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
	Error   *struct {
		Message string `json:"message"`
	} `json:"error,omitempty"`
}

// start runs Chromium until the test ends. It skips the test if there is none.
func start(tb testing.TB) *browser {
	tb.Helper()
	exe, err := exec.LookPath("chromium")
	if err != nil {
		tb.Skip("needs chromium")
	}
	requests, in, err1 := os.Pipe()
	out, answers, err2 := os.Pipe()
	if err1 != nil || err2 != nil {
		tb.Fatal(err1, err2)
	}
	args := []string{
		"--headless=new", "--remote-debugging-pipe", "--user-data-dir=" + tb.TempDir(), "--no-first-run",
		"--disable-gpu", "--hide-scrollbars", "--disable-dev-shm-usage",
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
	}
	if os.Getuid() == 0 {
		args = append(args, "--no-sandbox") // Chromium's sandbox refuses to start as root
	}
	b := &browser{
		tb: tb, cmd: exec.Command(exe, append(args, "about:blank")...), in: in, waiting: map[int]chan message{},
	}
	b.cmd.ExtraFiles = []*os.File{requests, answers} // file descriptors 3 and 4
	if err := b.cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	_, _ = requests.Close(), answers.Close()
	read := make(chan struct{})
	go func() {
		defer close(read)
		b.read(out)
	}()
	tb.Cleanup(func() {
		b.call("", "Browser.close", nil, nil)
		late := time.AfterFunc(10*time.Second, func() { _ = b.cmd.Process.Kill() })
		_ = b.cmd.Wait()
		late.Stop()
		<-read
		_, _ = in.Close(), out.Close()
	})
	return b
}

// read hands answers to the callers that wait for them, and collects problems. It returns when the browser ends.
func (b *browser) read(out *os.File) {
	r := bufio.NewReader(out)
	for {
		raw, err := r.ReadBytes(0)
		if err != nil {
			break
		}
		var m message
		if err := json.Unmarshal(bytes.TrimSuffix(raw, []byte{0}), &m); err != nil {
			b.problem("unreadable message: " + err.Error())
			continue
		}
		b.mu.Lock()
		answer := b.waiting[m.ID]
		delete(b.waiting, m.ID)
		b.mu.Unlock()
		if answer != nil {
			answer <- m
		} else if m.Method != "" {
			b.event(m)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ended = true
	for _, answer := range b.waiting {
		close(answer)
	}
}

func (b *browser) problem(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.problems = append(b.problems, text)
}

func (b *browser) event(m message) {
	var p struct {
		Type  string `json:"type"`
		Entry struct {
			Level, Text, URL string
		} `json:"entry"`
		Request struct {
			URL string `json:"url"`
		} `json:"request"`
	}
	_ = json.Unmarshal(m.Params, &p) // other events have other fields
	switch m.Method {
	case "Runtime.exceptionThrown":
		b.problem("exception: " + string(m.Params))
	case "Runtime.consoleAPICalled":
		if p.Type == "error" || p.Type == "warning" {
			b.problem("console: " + string(m.Params))
		}
	case "Log.entryAdded":
		if p.Entry.Level == "error" || p.Entry.Level == "warning" {
			b.problem(p.Entry.Text + " " + p.Entry.URL)
		}
	case "Network.requestWillBeSent":
		if u, err := url.Parse(p.Request.URL); err != nil ||
			(u.Hostname() != "127.0.0.1" && u.Hostname() != "localhost") {
			b.problem("request to " + p.Request.URL)
		}
	}
}

// logIn opens the console at an address and fills in the login page. The browser accepts each certificate.
func (p *page) logIn(address, user, password string) {
	p.tb.Helper()
	p.do("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true})
	p.visit(address)
	p.fillLogin(user, password)
}

func (p *page) fillLogin(user, password string) {
	p.tb.Helper()
	p.waitFor("Sign in to Chronik")
	p.fill("User", user)
	p.fill("Password", password)
	p.click("Sign in")
}

// takeProblems returns the problems since the last call.
func (b *browser) takeProblems() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := b.problems
	b.problems = nil
	return all
}

// send sends a request. The browser's answer goes to the channel, if there is one.
func (b *browser) send(session, method string, params any, answer chan message) {
	raw, err := json.Marshal(params)
	if err != nil {
		b.problem(err.Error())
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last++
	if answer != nil && b.ended {
		close(answer)
		return
	}
	if answer != nil {
		b.waiting[b.last] = answer
	}
	request, err := json.Marshal(message{ID: b.last, Session: session, Method: method, Params: raw})
	if err == nil {
		_, err = b.in.Write(append(request, 0))
	}
	if err != nil {
		b.problems = append(b.problems, err.Error())
	}
}

// call sends a request and waits for its answer.
func (b *browser) call(session, method string, params, into any) {
	b.tb.Helper()
	if params == nil {
		params = struct{}{}
	}
	answer := make(chan message, 1)
	b.send(session, method, params, answer)
	select {
	case m, ok := <-answer:
		switch {
		case !ok && method != "Browser.close":
			b.tb.Fatalf("%s: the browser has ended", method)
		case m.Error != nil:
			b.tb.Fatalf("%s: %s", method, m.Error.Message)
		case into != nil:
			if err := json.Unmarshal(m.Result, into); err != nil {
				b.tb.Fatal(err)
			}
		}
	case <-time.After(time.Minute):
		b.tb.Fatalf("%s: no answer in a minute", method)
	}
}

// page is a tab.
type page struct {
	*browser
	session string
}

// open opens an address in a new tab of the size of a notebook's window.
func (b *browser) open(address string) *page {
	b.tb.Helper()
	var target struct{ TargetID string }
	b.call("", "Target.createTarget", map[string]any{"url": "about:blank"}, &target)
	var attached struct{ SessionID string }
	b.call("", "Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &attached)
	p := &page{b, attached.SessionID}
	for _, domain := range []string{"Page", "Runtime", "Log", "Network"} {
		p.do(domain+".enable", nil)
	}
	p.size(1280, 900)
	p.visit(address)
	return p
}

func (p *page) visit(address string) {
	p.tb.Helper()
	p.do("Page.navigate", map[string]any{"url": address})
}

func (p *page) do(method string, params any) {
	p.tb.Helper()
	p.call(p.session, method, params, nil)
}

func (p *page) size(width, height int) {
	p.tb.Helper()
	p.do("Emulation.setDeviceMetricsOverride",
		map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600})
}

func (p *page) colors(scheme string) {
	p.tb.Helper()
	p.do("Emulation.setEmulatedMedia",
		map[string]any{"features": []map[string]string{{"name": "prefers-color-scheme", "value": scheme}}})
}

// eval evaluates an expression in the page, and waits for its promise.
func (p *page) eval(expression string, into any) error {
	p.tb.Helper()
	var answer struct {
		Result struct {
			Value json.RawMessage `json:"value"`
		} `json:"result"`
		ExceptionDetails *struct {
			Exception struct{ Description string }
		} `json:"exceptionDetails"`
	}
	p.call(p.session, "Runtime.evaluate",
		map[string]any{"expression": expression, "returnByValue": true, "awaitPromise": true, "userGesture": true},
		&answer)
	if e := answer.ExceptionDetails; e != nil {
		return fmt.Errorf("%s: %s", expression, e.Exception.Description)
	}
	if into == nil || len(answer.Result.Value) == 0 {
		return nil
	}
	return json.Unmarshal(answer.Result.Value, into)
}

// text returns the visible text of the page.
func (p *page) text() string {
	p.tb.Helper()
	var text string
	if err := p.eval(`document.body?.innerText ?? ""`, &text); err != nil {
		p.tb.Fatal(err)
	}
	return text
}

// waitFor waits until the page shows each text.
func (p *page) waitFor(texts ...string) {
	p.tb.Helper()
	const limit = 60 * time.Second
	var shown string
	for began := time.Now(); time.Since(began) < limit; time.Sleep(20 * time.Millisecond) {
		shown = p.text()
		missing := false
		for _, text := range texts {
			missing = missing || !strings.Contains(shown, text)
		}
		if !missing {
			return
		}
	}
	p.tb.Fatalf("the page does not show %q after %v, but:\n%s", texts, limit, shown)
}

// goTo opens a page of the console by the part of its address after "#/".
func (p *page) goTo(path string) {
	p.tb.Helper()
	p.run(fmt.Sprintf("location.hash = %q", "#/"+path))
}

// run evaluates an expression that must not fail.
func (p *page) run(expression string) {
	p.tb.Helper()
	if err := p.eval(expression, nil); err != nil {
		p.tb.Fatal(err)
	}
}

// value evaluates an expression for a text.
func (p *page) value(expression string) string {
	p.tb.Helper()
	var text string
	if err := p.eval(expression, &text); err != nil {
		p.tb.Fatal(err)
	}
	return text
}

// click clicks the last link or button with this text. A dialog is the last element of the page.
func (p *page) click(text string) {
	p.tb.Helper()
	p.run(fmt.Sprintf("[...document.querySelectorAll('a, button')].filter(e => e.textContent.trim() === %q && "+
		"!e.disabled).at(-1).click()", text))
}

// fill writes a value into the field with this label.
func (p *page) fill(label, value string) {
	p.tb.Helper()
	p.run(fmt.Sprintf(`{
		const field = [...document.querySelectorAll('label')].find(l => l.firstChild.textContent.trim() === %q).querySelector('input, select');
		field.value = %q;
		field.dispatchEvent(new Event('input', { bubbles: true }));
		field.dispatchEvent(new Event('change', { bubbles: true }));
	}`, label, value))
}

// filter types into the first filter of the page.
func (p *page) filter(text string) {
	p.tb.Helper()
	p.run(fmt.Sprintf(`{
		const field = document.querySelector('input[type=search]');
		field.value = %q;
		field.dispatchEvent(new Event('input', { bubbles: true }));
	}`, text))
}

// key presses a key, for example Tab, Enter or a letter.
func (p *page) key(name string) {
	p.tb.Helper()
	codes := map[string]int{"Backspace": 8, "Tab": 9, "Enter": 13, "Escape": 27, "ArrowUp": 38, "ArrowDown": 40}
	event := map[string]any{"type": "keyDown", "key": name, "code": name, "windowsVirtualKeyCode": codes[name]}
	if name == "Enter" {
		event["text"] = "\r"
	} else if len(name) == 1 {
		event["text"] = name
	}
	p.do("Input.dispatchKeyEvent", event)
	p.do("Input.dispatchKeyEvent",
		map[string]any{"type": "keyUp", "key": name, "code": name, "windowsVirtualKeyCode": codes[name]})
}

// shortcut presses a letter together with the key Ctrl.
func (p *page) shortcut(key string) {
	p.tb.Helper()
	const ctrl = 2
	for _, kind := range []string{"keyDown", "keyUp"} {
		p.do("Input.dispatchKeyEvent", map[string]any{"type": kind, "key": key, "modifiers": ctrl})
	}
}

// nameless returns the controls of the page that a screen reader cannot name.
func (p *page) nameless() []string {
	p.tb.Helper()
	type value struct {
		Value any `json:"value"`
	}
	var tree struct {
		Nodes []struct {
			Ignored bool  `json:"ignored"`
			Role    value `json:"role"`
			Name    value `json:"name"`
		} `json:"nodes"`
	}
	p.call(p.session, "Accessibility.getFullAXTree", nil, &tree)
	controls, bad := 0, []string{}
	for _, n := range tree.Nodes {
		switch role := fmt.Sprint(n.Role.Value); role {
		case "button", "link", "textbox", "searchbox", "combobox", "spinbutton", "checkbox", "table", "image", "dialog":
			controls++
			if name, _ := n.Name.Value.(string); name == "" && !n.Ignored {
				bad = append(bad, role)
			}
		}
	}
	if controls == 0 {
		p.tb.Error("the page has no controls")
	}
	return bad
}

// picture writes a picture of the whole page into the folder CHRONIK_TEST_PICTURES, if that is set.
func (p *page) picture(name string) {
	p.tb.Helper()
	dir := os.Getenv("CHRONIK_TEST_PICTURES")
	if dir == "" {
		return
	}
	p.screenshot(dir+"/"+name+".png", true)
}

// screenshot writes a picture of the window or of the whole page.
func (p *page) screenshot(file string, whole bool) {
	p.tb.Helper()
	var shot struct{ Data string }
	p.call(p.session, "Page.captureScreenshot", map[string]any{"captureBeyondViewport": whole}, &shot)
	content, err := base64.StdEncoding.DecodeString(shot.Data)
	if err == nil {
		err = os.WriteFile(file, content, 0o644)
	}
	if err != nil {
		p.tb.Fatal(err)
	}
}
