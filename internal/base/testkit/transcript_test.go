package testkit

import "testing"

func TestTranscript(t *testing.T) {
	var tr Transcript
	tr.Mask("n7", "<node>")
	tr.Golden(t, "stop  n7", "stopped n7")
	tr.Golden(t, "stop n7", "n7 does not run")
	tr.Golden(t, "list "+t.TempDir(), "nothing for 5s", MaskDurations)
}

func TestGoldenStep(t *testing.T) {
	GoldenStep(t, "ids", "-JMkxqmwhVEcRFtrwVDMaQ/groups and ZJMkxqmwhVEcRFtrwVDM_Q==", MaskIDs)
	GoldenStep(t, "ids", " a-name-of-plain-length", MaskIDs)
}
