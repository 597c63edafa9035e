//go:build long

package console

import (
	"fmt"
	"strings"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// user has a mouse and a keyboard, and reaches only what the page shows.
type user struct {
	*page
	c *harness.Cluster
}

// observer runs in each page before the console. It counts the clicks of the mouse, and the open requests.
const observer = `{
	window.seen = { clicks: 0, requests: 0 };
	addEventListener('pointerdown', e => { seen.clicks++; seen.hit = seen.aim?.contains(e.target) }, true);
	// The list of a select is a window of its own, whose clicks the page does not get.
	addEventListener('change', e => { if (e.target.options) seen.clicks++ }, true);
	const send = fetch;
	window.fetch = (...request) => {
		seen.requests++;
		const answer = send(...request);
		answer.then(r => r.clone().blob()).catch(() => {}).then(() => seen.requests--);
		return answer;
	};
}`

// newUser loads the console anew.
func newUser(p *page, c *harness.Cluster) user {
	p.do("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": observer})
	p.visit("about:blank")
	p.visit("http://" + c.Node(1).Admin + "/console/")
	p.textOf("footer.zone")
	return user{p, c}
}

// begin leaves the open page with its dialogs, and opens the one with this address after "#/".
func (u user) begin(path string) {
	u.tb.Helper()
	u.goTo("nowhere")
	u.textOf(notFound)
	u.goTo(path)
	u.await(fmt.Sprintf("!document.querySelector(%q)", notFound))
	u.run("seen.clicks = 0")
}

// count does a task that begins at a page, and compares the number of its clicks.
func (u user) count(name, path string, want int, task func()) {
	u.tb.Helper()
	u.tb.Log(name)
	u.begin(path)
	task()
	if got := u.value("`${seen.clicks}`"); got != fmt.Sprint(want) {
		u.tb.Errorf("%s: %s clicks, want %d", name, got, want)
	}
}

// aim waits until an element is enabled and the page is at rest. It scrolls to the element, and returns its centre.
const aim = `(async find => {
	let element, box, calm = 0;
	for (const end = Date.now() + 50_000; calm < 4; await new Promise(requestAnimationFrame)) {
		if (Date.now() > end) throw new Error(element ? 'it is disabled or does not come to rest' : 'it is missing');
		const before = JSON.stringify(box);
		element = find();
		element?.scrollIntoViewIfNeeded();
		box = element?.getClientRects()[0];
		const rests = !seen.requests && JSON.stringify(box) === before;
		calm = rests && element && !element.matches(':disabled') ? calm + 1 : 0;
	}
	if (!box || !element.checkVisibility({ opacityProperty: true, visibilityProperty: true })) {
		throw new Error('it is hidden');
	}
	const centre = { x: box.x + box.width / 2, y: box.y + box.height / 2 };
	const top = document.elementFromPoint(centre.x, centre.y);
	if (!element.contains(top)) throw new Error('it is covered by ' + top?.outerHTML.slice(0, 200));
	Object.assign(seen, { aim: element, hit: false });
	return centre;
})`

// clickOn clicks the centre of the element that an expression finds.
func (u user) clickOn(element string) {
	u.tb.Helper()
	var at struct{ X, Y float64 }
	if err := u.eval(aim+"(() => "+element+")", &at); err != nil {
		_, reason, _ := strings.Cut(err.Error(), element+"): ")
		u.tb.Fatalf("%s cannot be clicked: %s\nThe page shows:\n%s", element, reason, u.text())
	}
	u.do("Input.dispatchMouseEvent", map[string]any{"type": "mouseMoved", "x": at.X, "y": at.Y})
	for _, kind := range []string{"mousePressed", "mouseReleased"} {
		u.do("Input.dispatchMouseEvent",
			map[string]any{"type": kind, "x": at.X, "y": at.Y, "button": "left", "clickCount": 1})
	}
	if u.value("`${seen.hit}`") != "true" {
		u.tb.Fatalf("%s has moved away from the mouse", element)
	}
}

// press clicks the button or link with this name, in the uppermost dialog if any.
func (u user) press(name string) {
	u.tb.Helper()
	u.clickOn(fmt.Sprintf(`[...[document, ...document.querySelectorAll('dialog')].at(-1).querySelectorAll('button, a')]
		.find(e => [e.textContent.trim(), e.ariaLabel].includes(%q))`, name))
}

// openFrom opens a list of the navigation, and then one of its entries.
func (u user) openFrom(list, entry string) {
	u.tb.Helper()
	u.press(list)
	u.await(fmt.Sprintf("document.querySelector('nav [aria-current]').textContent.trim() === %q", list))
	u.press(entry)
}

// typeInto replaces the text of a field. It clicks the field unless that has the focus.
func (u user) typeInto(field, text string) {
	u.tb.Helper()
	u.await(field)
	if u.value("`${document.activeElement === "+field+"}`") != "true" {
		u.clickOn(field)
	}
	u.do("Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "commands": []string{"selectAll"}})
	u.do("Input.insertText", map[string]any{"text": text})
}

// pick opens the select of the dialog that has this label, and chooses an option.
func (u user) pick(label, option string) {
	u.tb.Helper()
	field := dialogField(label)
	index := fmt.Sprintf("[...%s?.options ?? []].findIndex(o => o.text === %q)", field, option)
	u.await(index + " >= 0")
	u.clickOn(field)
	u.await(field + ".matches(':open')")
	var steps int
	testkit.NoErr(u.tb, u.eval(index+" - "+field+".selectedIndex", &steps))
	for range steps {
		u.key("ArrowDown")
	}
	for range -steps {
		u.key("ArrowUp")
	}
	u.key("Enter")
	u.await("!document.querySelector('select:open')")
}
