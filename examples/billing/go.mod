module tally/examples/billing

go 1.27.0

require (
	github.com/lib/pq v1.12.3
	tally v0.0.0
)

require golang.org/x/text v0.45.0 // indirect

replace tally => ../..
