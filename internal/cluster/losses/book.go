package losses

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
)

// book is the content of the file (docs/internals/formats/identity.md).
type book struct {
	// Notes are sorted, and each has another cause or node.
	Notes []Note `json:"notes,omitempty"`
	// Proofs are those of the latest forks, also of accepted ones.
	Proofs []string `json:"proofs,omitempty"`
}

const (
	maxNotes = 64
	// maxNames bounds the groups of all notes, beyond the first few of each.
	maxNames   = 4096
	firstNames = 8
	maxProofs  = 256

	maxFileBytes = 8 << 20
	fileVersion  = 1
	headerBytes  = 5
)

func compareNotes(a, b Note) int {
	return cmp.Or(cmp.Compare(a.Cause, b.Cause), cmp.Compare(a.Restored, b.Restored), cmp.Compare(a.Node, b.Node))
}

// add joins a note with that of the same cause and node.
func (b *book) add(note Note) {
	at, found := slices.BinarySearchFunc(b.Notes, note, compareNotes)
	switch {
	case found:
	case len(b.Notes) >= maxNotes && note.Cause != Unknown:
		b.add(Note{Cause: Unknown, Node: note.Node, More: true})
		return
	default:
		b.Notes = slices.Insert(b.Notes, at, Note{Cause: note.Cause, Node: note.Node, Restored: note.Restored})
	}

	room := maxNames
	for _, other := range b.Notes {
		room -= len(other.Groups)
	}
	to := &b.Notes[at]
	to.More = to.More || note.More
	for _, group := range note.Groups {
		switch i, named := slices.BinarySearch(to.Groups, group); {
		case named:
		case room <= 0 && len(to.Groups) >= firstNames:
			to.More = true
		default:
			to.Groups, room = slices.Insert(to.Groups, i, group), room-1
		}
	}
}

// clone returns the notes.
func (b *book) clone() []Note {
	notes := slices.Clone(b.Notes)
	for i := range notes {
		notes[i].Groups = slices.Clone(notes[i].Groups)
	}
	return notes
}

func (b *book) encode() []byte {
	body, err := json.Marshal(b)
	if err != nil {
		panic(err) // plain structs
	}
	return append(binary.BigEndian.AppendUint32([]byte{fileVersion}, crc.Sum(body)), body...)
}

func decode(file []byte) (book, error) {
	if len(file) < headerBytes || crc.Sum(file[headerBytes:]) != binary.BigEndian.Uint32(file[1:]) {
		return book{}, errors.New("wrong checksum")
	}
	if err := codec.CheckVersion(int(file[0]), fileVersion); err != nil {
		return book{}, err
	}
	var stored book
	if err := codec.UnmarshalJSON(file[headerBytes:], &stored); err != nil {
		return book{}, err
	}

	b := book{Proofs: stored.Proofs}
	for _, note := range stored.Notes {
		b.add(note)
	}
	return b, nil
}
