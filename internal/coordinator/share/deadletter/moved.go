package deadletter

import "chronik/internal/base/api"

// HeaderTopic is api.LetterHeaderTopic.
const HeaderTopic = api.LetterHeaderTopic

// HeaderPartition is api.LetterHeaderPartition.
const HeaderPartition = api.LetterHeaderPartition

// HeaderOffset is api.LetterHeaderOffset.
const HeaderOffset = api.LetterHeaderOffset

// HeaderGroup is api.LetterHeaderGroup.
const HeaderGroup = api.LetterHeaderGroup

// HeaderDeliveryCount is api.LetterHeaderDeliveryCount.
const HeaderDeliveryCount = api.LetterHeaderDeliveryCount

// HeaderMessage is api.LetterHeaderMessage.
const HeaderMessage = api.LetterHeaderMessage

// HeaderOmitted is api.LetterHeaderOmitted.
const HeaderOmitted = api.LetterHeaderOmitted
