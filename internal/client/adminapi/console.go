package adminapi

// OpenConsole goes to the web console.
type OpenConsole struct {
	Op[Raw] `route:"GET /{$}" needs:"none"`
}

// GetConsoleFile gets a file of the web console. The files have no data of the cluster. The manual is below
// `/console/docs/`.
type GetConsoleFile struct {
	Op[Raw] `route:"GET /console/" needs:"none"`
}

// GetProfile gets a profile of the Go runtime. An example is `/debug/pprof/heap`. Go's package net/http/pprof describes
// the paths and the parameters.
type GetProfile struct {
	Op[Raw] `route:"GET /debug/pprof/" needs:"superuser"`
}

// RecordProfile records a CPU profile. It takes 30 seconds. `?seconds=N` sets another time.
type RecordProfile struct {
	Op[Raw] `route:"GET /debug/pprof/profile" needs:"superuser"`
}

// RecordTrace records a trace of the Go runtime. It takes one second. `?seconds=N` sets another time.
type RecordTrace struct {
	Op[Raw] `route:"GET /debug/pprof/trace" needs:"superuser"`
}
