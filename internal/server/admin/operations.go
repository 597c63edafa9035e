package admin

import "chronik/internal/client/adminapi"

// declared has an empty request of each operation that package adminapi declares. The tests in test/reference fail if
// one is missing here, and those of package broker if a node has no handler for one.
var declared = []adminapi.AnyRequest{
	adminapi.CheckAlive{},
	adminapi.CheckReady{},
	adminapi.GetMetrics{},
	adminapi.GetHealth{},
	adminapi.GetStatus{},
	adminapi.GetOverview{},
	adminapi.GetHistory{},
	adminapi.Complain{},

	adminapi.GetCluster{},
	adminapi.ListReplicas{},
	adminapi.ListTransfers{},
	adminapi.GetState{},
	adminapi.GetDigest{},
	adminapi.ListMoves{},
	adminapi.Rebalance{},
	adminapi.SpeedUp{},
	adminapi.DrainNode{},
	adminapi.SetMaintenance{},
	adminapi.GetMaintenance{},
	adminapi.CheckStop{},
	adminapi.RemoveNode{},
	adminapi.ReleaseTopics{},
	adminapi.GetUpgrade{},
	adminapi.HoldUpgrade{},
	adminapi.FinalizeUpgrade{},

	adminapi.ListTopics{},
	adminapi.CreateTopic{},
	adminapi.GetTopic{},
	adminapi.GetTopicStorage{},
	adminapi.AlterTopic{},
	adminapi.AddPartitions{},
	adminapi.SetReplication{},
	adminapi.CompactTopic{},
	adminapi.ExplainTopicSettings{},
	adminapi.EmptyTopic{},
	adminapi.DeleteTopic{},

	adminapi.SearchRecords{},
	adminapi.SendRecord{},
	adminapi.SendRecordAgain{},
	adminapi.GetTopicSchemas{},
	adminapi.GetSchemaFields{},
	adminapi.ReadRegistry{},
	adminapi.WriteRegistry{},

	adminapi.ListGroups{},
	adminapi.GetGroup{},
	adminapi.GetLagHistory{},
	adminapi.GetGroupSettings{},
	adminapi.AlterGroup{},
	adminapi.ListDeadLetters{},
	adminapi.RetryDeadLetters{},
	adminapi.ResetOffsets{},
	adminapi.ResetAllOffsets{},
	adminapi.SkipRecord{},
	adminapi.DeleteGroup{},

	adminapi.ListTransactions{},
	adminapi.AbortTransaction{},
	adminapi.ListPendingGroups{},

	adminapi.ListCheckpoints{},
	adminapi.TakeCheckpoints{},
	adminapi.ListRestorePoints{},
	adminapi.ForgetTopic{},
	adminapi.ReportDrill{},
	adminapi.ReportDamage{},
	adminapi.CloneTopic{},
	adminapi.RestoreTopic{},
	adminapi.RestoreTopicExactly{},

	adminapi.ListMirrors{},
	adminapi.GetMirror{},
	adminapi.CreateMirror{},
	adminapi.CheckMirror{},
	adminapi.AlterMirror{},
	adminapi.PauseMirror{},
	adminapi.ResumeMirror{},
	adminapi.PromoteMirror{},
	adminapi.PromoteKeepingSource{},
	adminapi.RevertMirror{},
	adminapi.FailOverMirror{},
	adminapi.RecopyMirror{},
	adminapi.VerifyMirror{},
	adminapi.DeleteMirror{},

	adminapi.GetLogin{},
	adminapi.GetPermissions{},
	adminapi.LogIn{},
	adminapi.LogOut{},
	adminapi.GetSecurity{},
	adminapi.ListDenied{},
	adminapi.ListUsers{},
	adminapi.CreateUser{},
	adminapi.DisconnectUser{},
	adminapi.ListACLs{},
	adminapi.CreateACLs{},
	adminapi.RemoveACLs{},
	adminapi.ListQuotas{},

	adminapi.ListClients{},
	adminapi.SetQuota{},

	adminapi.GetDebugFile{},
	adminapi.GetLogLevel{},
	adminapi.SetLogLevel{},

	adminapi.OpenConsole{},
	adminapi.GetConsoleFile{},
	adminapi.GetProfile{},
	adminapi.RecordProfile{},
	adminapi.RecordTrace{},
}

// Operations returns the operations of the admin API.
func Operations() []*adminapi.Operation {
	all := make([]*adminapi.Operation, 0, len(declared))
	for _, request := range declared {
		all = append(all, adminapi.OperationOf(request))
	}
	return all
}
