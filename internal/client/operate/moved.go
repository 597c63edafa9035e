package operate

import "chronik/internal/client/adminapi"

// Topic is adminapi.Topic.
type Topic = adminapi.Topic

// Totals is adminapi.Totals.
type Totals = adminapi.Totals

// TopicDetail is adminapi.TopicDetail.
type TopicDetail = adminapi.TopicDetail

// Emptied is adminapi.Emptied.
type Emptied = adminapi.Emptied

// Group is adminapi.Group.
type Group = adminapi.Group

// GroupDetail is adminapi.GroupDetail.
type GroupDetail = adminapi.GroupDetail

// Committed is adminapi.Committed.
type Committed = adminapi.Committed

// ResetResult is adminapi.ResetResult.
type ResetResult = adminapi.ResetResult

// Skipped is adminapi.Skipped.
type Skipped = adminapi.Skipped

// DeletedGroup is adminapi.DeletedGroup.
type DeletedGroup = adminapi.DeletedGroup

// DeadLetters is adminapi.DeadLetters.
type DeadLetters = adminapi.DeadLetters

// Retried is adminapi.Retried.
type Retried = adminapi.Retried

// RetriedLetter is adminapi.RetriedLetter.
type RetriedLetter = adminapi.RetriedLetter

// Transaction is adminapi.Transaction.
type Transaction = adminapi.Transaction

// Aborted is adminapi.Aborted.
type Aborted = adminapi.Aborted
