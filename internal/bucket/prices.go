package bucket

// Common list prices of S3 in US dollars. Deletions cost nothing, and neither does traffic within a region.
const (
	dollarsPerRead     = 0.0004 / 1000 // GET
	dollarsPerWrite    = 0.005 / 1000  // PUT, COPY and a page of LIST
	dollarsPerGiBMonth = 0.023
)

// Dollars returns the list price of the requests.
func (c Counts) Dollars() float64 {
	return float64(c.Get)*dollarsPerRead + float64(c.Put+c.Copy+c.List)*dollarsPerWrite
}

// MonthlyDollars returns the list price of keeping bytes in the store for a month.
func MonthlyDollars(bytes int64) float64 { return float64(bytes) / (1 << 30) * dollarsPerGiBMonth }
