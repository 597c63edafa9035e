package audit

import "chronik/internal/base/api"

// Refusal is api.Refusal.
type Refusal = api.Refusal
