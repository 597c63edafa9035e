package adminapi

import "context"

// Export does nothing, because records.Client.Search exports the records of a query with Whole.
func (*Records) Export(context.Context, any, any) {}
