package metadata

// RaiseSchemaIDFloor notes the highest schema id before the topic of the registry is deleted. Records with the old ids
// may remain, and would be decoded with other schemas if the ids began at 1 again. Result: nil.
type RaiseSchemaIDFloor struct {
	ID int32 `json:"id"`
}

// Kind implements Command.
func (*RaiseSchemaIDFloor) Kind() string { return "raise_schema_id_floor" }

func (w *work) raiseSchemaIDFloor(c *RaiseSchemaIDFloor) *Error {
	w.img.SchemaIDFloor = max(w.img.SchemaIDFloor, c.ID)
	return nil
}

// DropSchemaIDFloor implements feature.Metadata.
func (d downgraded) DropSchemaIDFloor() { d.w.img.SchemaIDFloor = 0 }
