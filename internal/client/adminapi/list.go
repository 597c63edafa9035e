package adminapi

// Declared has an empty request of each operation. The tests in test/suites/reference fail if one is missing here, and those
// of package broker if a node has no handler for one.
var Declared = []AnyRequest{
	CheckAlive{},
	CheckReady{},
	GetMetrics{},
	GetHealth{},
	GetStatus{},
	GetOverview{},
	GetHistory{},
	Complain{},

	GetCluster{},
	ListReplicas{},
	ListTransfers{},
	GetState{},
	GetDigest{},
	ListMoves{},
	Rebalance{},
	SpeedUp{},
	DrainNode{},
	SetMaintenance{},
	GetMaintenance{},
	CheckStop{},
	RemoveNode{},
	ReleaseTopics{},
	GetUpgrade{},
	HoldUpgrade{},
	FinalizeUpgrade{},

	ListTopics{},
	CreateTopic{},
	GetTopic{},
	GetTopicStorage{},
	AlterTopic{},
	AddPartitions{},
	SetReplication{},
	CompactTopic{},
	ExplainTopicSettings{},
	EmptyTopic{},
	DeleteTopic{},

	SearchRecords{},
	SendRecord{},
	SendRecordAgain{},
	GetTopicSchemas{},
	GetSchemaFields{},
	ReadRegistry{},
	WriteRegistry{},

	ListGroups{},
	GetGroup{},
	GetLagHistory{},
	GetGroupSettings{},
	AlterGroup{},
	ListDelayedRecords{},
	ListDeadLetters{},
	CountDeadLetters{},
	RetryDeadLetters{},
	ResetOffsets{},
	ResetAllOffsets{},
	SkipRecord{},
	DeleteGroup{},

	ListTransactions{},
	AbortTransaction{},
	ListPendingGroups{},

	ListCheckpoints{},
	TakeCheckpoints{},
	ListRestorePoints{},
	ForgetTopic{},
	ReportDrill{},
	ReportDamage{},
	CloneTopic{},
	RestoreTopic{},
	RestoreTopicExactly{},

	ListMirrors{},
	GetMirror{},
	CreateMirror{},
	CheckMirror{},
	AlterMirror{},
	PauseMirror{},
	ResumeMirror{},
	PromoteMirror{},
	PromoteKeepingSource{},
	RevertMirror{},
	FailOverMirror{},
	RecopyMirror{},
	VerifyMirror{},
	DeleteMirror{},

	GetLogin{},
	GetPermissions{},
	LogIn{},
	GetSingleSignOn{},
	BeginSingleSignOn{},
	FinishSingleSignOn{},
	LogOut{},
	GetSecurity{},
	ListDenied{},
	ListUsers{},
	CreateUser{},
	DisconnectUser{},
	ListACLs{},
	CreateACLs{},
	RemoveACLs{},
	ListQuotas{},

	ListClients{},
	SetQuota{},

	GetDebugFile{},
	GetLogLevel{},
	SetLogLevel{},

	OpenConsole{},
	GetConsoleFile{},
	GetProfile{},
	RecordProfile{},
	RecordTrace{},
}

// Operations returns the operations of the admin API.
func Operations() []*Operation {
	all := make([]*Operation, 0, len(Declared))
	for _, request := range Declared {
		all = append(all, OperationOf(request))
	}
	return all
}
