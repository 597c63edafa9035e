//go:build long

package console

import "testing"

// TestNodesAreSortedByVersion: as text, 0.10.0 would come first.
func TestNodesAreSortedByVersion(t *testing.T) {
	var nodes []map[string]any
	for i, version := range []string{"0.9.0", "0.10.0", "0.8.0"} {
		nodes = append(nodes, map[string]any{"node": i + 1, "state": "up", "version": version})
	}
	overview := map[string]any{"time": "2027-01-01T00:00:00Z", "nodes": nodes, "returning": struct{}{}}
	b := start(t)
	p := b.open(serveAnswers(t, map[string]any{"overview": overview, "history": struct{}{}}))
	p.waitFor("0.10.0")

	p.click("Version")

	// The next frame has the sorted table.
	const versions = `new Promise(requestAnimationFrame).then(() =>
		[...document.querySelectorAll('table[aria-label=Nodes] td')]
			.map(cell => cell.textContent).filter(text => /^0\.\d+\.0$/.test(text)).join(' '))`
	if got, want := p.value(versions), "0.8.0 0.9.0 0.10.0"; got != want {
		t.Errorf("the versions are in the order %q, want %q", got, want)
	}
	noProblems(t, b)
}
