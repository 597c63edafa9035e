package kafka

import "testing"

func TestDecompressionsFollowTheBudget(t *testing.T) {
	for budget, want := range map[int]int{0: maxRecompressions, 1: 1, 2: 2, 64: maxRecompressions} {
		opt := Options{Decompressions: budget}
		if got := cap(opt.decompressionSlots(maxRecompressions)); got != want {
			t.Errorf("a budget of %d batches gives %d slots, want %d", budget, got, want)
		}
	}
}
