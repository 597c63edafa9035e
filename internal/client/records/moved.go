package records

import "chronik/internal/client/adminapi"

// Records is adminapi.Records.
type Records = adminapi.Records

// Record is adminapi.Record.
type Record = adminapi.Record

// OutcomeCommitted is adminapi.OutcomeCommitted.
const OutcomeCommitted = adminapi.OutcomeCommitted

// Sent is adminapi.Sent.
type Sent = adminapi.Sent

// TopicSchemas is adminapi.TopicSchemas.
type TopicSchemas = adminapi.TopicSchemas
