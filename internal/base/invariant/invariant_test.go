package invariant

import (
	"slices"
	"testing"
)

func panicOf(f func()) (value any) {
	defer func() { value = recover() }()
	f()
	return nil
}

// Code that recovers from a panic tells a broken invariant from other panics by its type.
func TestABrokenInvariantPanicsWithAViolation(t *testing.T) {
	got := panicOf(func() { Check(false, "index %d of %s", 7, "orders-0") })
	if want := (Violation{What: "index 7 of orders-0"}); got != want {
		t.Errorf("%#v, want %#v", got, want)
	}
}

// formatCounter counts how often it is formatted.
type formatCounter int

func (c *formatCounter) String() string {
	*c++
	return ""
}

func TestAnInvariantThatHoldsFormatsNothing(t *testing.T) {
	var formatted formatCounter
	if got := panicOf(func() { Check(true, "%v", &formatted) }); got != nil || formatted != 0 {
		t.Errorf("the panic is %v, and the message was formatted %d times", got, formatted)
	}
}

func TestPointsReachOnlyTheCurrentHook(t *testing.T) {
	t.Cleanup(func() { SetPointHook(nil) })
	var first, second []string

	Point("before")
	SetPointHook(func(name string) { first = append(first, name) })
	Point("a")
	Point("b")
	SetPointHook(func(name string) { second = append(second, name) })
	Point("c")
	SetPointHook(nil)
	Point("after")

	if !slices.Equal(first, []string{"a", "b"}) || !slices.Equal(second, []string{"c"}) {
		t.Errorf("the hooks got %q and %q", first, second)
	}
}
