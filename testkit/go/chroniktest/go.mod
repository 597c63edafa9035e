module chronik/go/chroniktest

go 1.27.0
