package api

import (
	"testing"

	"chronik/internal/base/testkit"
)

// The fault is where several nodes refuse the other end.
func TestRefusedCertificateOfOneNode(t *testing.T) {
	text, advice := RefusedText([]RefusedCertificate{
		{Node: 1, By: 3, Reason: "x"},
		{Node: 2, By: 3, Reason: "x"},
		{Node: 3, By: 1, Reason: "y"},
		{Node: 3, By: 2, Reason: "y"},
		{Node: 3, By: 1, Reason: "y"},
	})
	testkit.Golden(t, "text and advice", text+"\n"+advice)
}
