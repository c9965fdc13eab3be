package guard

import "github.com/spacegrid/spacegrid/internal/network/access"

// inspectRights has what it takes to ask a member about itself.
var inspectRights = map[string]access.Right{
	"status": access.Monitor, "members": access.Monitor, "partitions": access.Monitor, "table": access.Monitor,
	"pump": access.Monitor, "sinks": access.Monitor, "spaces": access.Monitor, "upgrade": access.Monitor,
	"overview": access.Monitor, "sample": access.Monitor, "history": access.Monitor, "scale": access.Monitor, "views": access.Monitor,
	// Lines of the log may name keys.
	"events": access.Operate, "log": access.Operate,
	"hot-keys": access.Read, // on the whole space that follows the word
	// These go through all data.
	"digest": access.Operate, "verify": access.Operate,
	// It slows the member while it samples.
	"profile": access.Operate,
}

// operateRights has what the verbs of Service.Operate take.
var operateRights = map[string]access.Right{
	"flush": access.Operate, "resync": access.Operate, "dead": access.Operate, "replay": access.Operate, "drop": access.Operate,
	"copy":          access.Operate,
	"backup":        access.Grant, // it has the hashes of all passwords
	"recover":       access.Grant, // it can lose acknowledged writes
	"backed-up":     access.Grant,
	"reader-status": access.Monitor, "reader-check": access.Operate, "reader-verify": access.Operate, "reader-await": access.Operate,
	"reader-resume": access.Operate, "reader-reload": access.Operate, "reader-prune": access.Operate, "reader-discard-ids": membersOnly,
	"backup-add":    access.Grant, // it sends all data and the hashes of all passwords elsewhere
	"backup-status": access.Operate, "backup-now": access.Operate, "backup-pause": access.Operate, "backup-resume": access.Operate,
	"backup-remove": access.Operate, "backup-pending": access.Operate, "backup-check": membersOnly,
	"site-switch": access.Grant, "site-resume": access.Grant, "site-rejoin": access.Grant, "site-member": membersOnly,
	"reader-watermarks": access.Monitor,

	"history-changes": access.Operate, "history-table": access.Operate, // they leave out the spaces that the user may not read

	"reader-zero-field": access.Read, // on the whole space that it names

	"verdict": access.LoggedIn, "verdict-end": access.LoggedIn, // and the rights to the proposed writes

	"reader-ids": access.Write, // on the whole space that it names
	"durable":    access.LoggedIn,
	access.Do:    access.LoggedIn, // and what access.VerbRights says
}

// membersOnly is the right that no user has.
const membersOnly access.Right = 0

// controlRights has what the commands of the control group take, by the name of their type.
var controlRights = map[string]access.Right{
	"CreateSpace": access.Own, "AlterSpace": access.Own, "DropSpace": access.Own,

	"DrainMember": access.Operate, "RemoveMember": access.Operate, "DeclareLost": access.Operate, "RaiseLevel": access.Operate,
	"SetSink": access.Operate, "AddSink": access.Operate, "AlterSink": access.Operate, "RemoveSink": access.Operate,
	"AddReader": access.Operate, "AlterReader": access.Operate, "RemoveReader": access.Operate, // the first two also take Own on the spaces
	"DismissMember": access.Operate, "SetScale": access.Operate, "MovePartition": access.Operate, "CancelMove": access.Operate,
	"SetKeyEvents": access.Operate, "ScaleTo": access.Operate, "DrainLeaders": access.Operate,

	"Form": membersOnly, "AdmitMember": membersOnly, "SetVoters": membersOnly, "SetReplicas": membersOnly,
	"MendReplica": membersOnly, "BeginBootstrap": membersOnly, "EndBootstrap": membersOnly, "SetAccess": membersOnly,
	"DecideMove": membersOnly, "AbortMove": membersOnly, "FinishMove": membersOnly, "SetAbsence": membersOnly,
	"GiveUpMember": membersOnly, "AddGroup": membersOnly, "RetireGroup": membersOnly, "SetUneven": membersOnly,
	"PlanGroups": membersOnly, "SetDiverged": membersOnly, "ClaimHost": membersOnly, "ReleaseHost": membersOnly,
	"SetBackups": membersOnly, "SetSlowDisk": membersOnly, "SetLimits": membersOnly, "VerifyConstraint": membersOnly,
	"SetDatabaseMemory": membersOnly, // the Redis port checks the rights on all databases
}
