module chronik/go/chroniktest

go 1.22
