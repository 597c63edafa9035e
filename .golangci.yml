version: "2"
linters:
  default: none
  enable:
    - govet
    - staticcheck
    - errcheck
    - errorlint
    - ineffassign
    - unused
    - unconvert
    - revive
    - misspell
    - sloglint
    - promlinter
    - exhaustive
    - usetesting
    - nolintlint
  settings:
    revive:
      rules:
        - name: exported
    exhaustive:
      default-signifies-exhaustive: true
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    staticcheck:
      checks: ["all", "-ST1000", "-ST1005", "-QF1001", "-QF1008"]
run:
  timeout: 60m # on two slow cores with empty caches
  build-tags: [integration, long, bench]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
