package ops

import "context"

// Operation is both a command of `skylark admin` and a route of the console's API.
type Operation struct {
	// Name is a noun and a verb, or a verb alone.
	Name    string
	Summary string
	// Example is the rest of a command line.
	Example string
	// Changes reports that Run returns a *Plan.
	Changes bool
	// NewArgs returns a pointer to arguments with their defaults; see Params.
	NewArgs func() any
	Run     func(ctx context.Context, s *Session, args any) (any, error)
}

func operation[A, R any](name string, run func(*Session, context.Context, *A) (R, error), summary,
	example string) Operation {
	_, changes := any(*new(R)).(*Plan)
	return Operation{Name: name, Summary: summary, Example: example, Changes: changes,
		NewArgs: func() any {
			args := new(A)
			for _, p := range Params(args) {
				if p.fallback != "" && p.Set(p.fallback) != nil {
					panic("BUG: ops: the default of " + p.Name)
				}
			}
			return args
		},
		Run: func(ctx context.Context, s *Session, args any) (any, error) {
			if err := checkParams(args); err != nil {
				return nil, err
			}
			result, err := run(s, ctx, args.(*A))
			if err != nil {
				return nil, err
			}
			return result, nil
		}}
}

// Catalog lists all operations.
func Catalog() []Operation {
	return []Operation{
		operation("cluster list", (*Session).ListBrokers, "Show the brokers with role, replication, rates and disk", ""),
		operation("cluster stats", (*Session).ListStats, "Show the brokers' runtime figures", "--search latency"),
		operation("cluster history", (*Session).ListHistory, "Show the rates and the lag of the last hour", "--group billing"),
		operation("broker get", (*Session).GetReplicas, "Show a replica group's roles, lag and elections", "broker-a"),
		operation("broker promote", (*Session).PromoteReplica, "Hand the master's role to a slave", "broker-a 10.0.0.2:10911"),
		operation("broker join", (*Session).JoinBroker, "Give a new replica group the users, groups and topics", "broker-c"),
		operation("broker retire", (*Session).RetireBroker, "Empty a replica group, so that it can be switched off", "broker-a"),

		operation("topic list", (*Session).ListTopics, "List topics with rates, lag and size", "--sort size --limit 10"),
		operation("topic get", (*Session).GetTopic, "Show a topic's settings, queues and groups", "orders"),
		operation("topic create", (*Session).CreateTopic, "Create a topic", "orders --queues 16 --type FIFO"),
		operation("topic update", (*Session).UpdateTopic, "Change a topic", "orders --perm R"),
		operation("topic purge", (*Session).PurgeTopic, "Drop a topic's messages and keep its offsets", "orders --before 2d"),
		operation("topic delete", (*Session).DeleteTopic, "Delete a topic with its messages", "orders"),

		operation("group list", (*Session).ListGroups, "List consumer groups, the largest lag first", "--limit 10"),
		operation("group get", (*Session).describeGroup, "Show a group's members, and each queue's lag and owner", "billing"),
		operation("group diagnose", (*Session).DiagnoseGroup, "Say why a group is behind", "billing"),
		operation("group create", (*Session).CreateGroup, "Create a group", "billing --max-retries 5"),
		operation("group update", (*Session).UpdateGroup, "Change a group", "billing --enabled=false"),
		operation("group reset", (*Session).ResetOffsets, "Move a group's offsets", "billing orders --to 2h --dry-run"),
		operation("group delete", (*Session).DeleteGroup, "Delete a group with offsets, retries and dead letters", "billing"),

		operation("message list", (*Session).ListMessages, "Find messages by content, key or time", "orders --contains 4711"),
		operation("message search", (*Session).SearchMessages, "Search all topics and dead letters", "--contains 4711 --from 2h"),
		operation("message import", (*Session).ImportMessages, "Send the messages of an export again", "orders found.jsonl"),
		operation("message get", (*Session).GetMessage, "Show a whole message", "$ID --topic orders"),
		operation("message track", (*Session).TrackMessage, "Show a message's story, and its state in each group", "$ID"),
		operation("message tail", (*Session).TailMessages, "Follow the new messages of a topic", "orders"),
		operation("message send", (*Session).SendMessage, "Send a test message", "orders hello --tag paid --create"),

		operation("dlq list", (*Session).ListDeadLetters, "List a group's dead letters", "billing"),
		operation("dlq resend", (*Session).ResendDeadLetters, "Redeliver dead letters to their group", "billing"),
		operation("timer list", (*Session).ListTimers, "List the delayed messages that are due next", "--topic orders"),
		operation("transaction list", (*Session).ListTransactions, "List undecided transactions", "--topic orders"),
		operation("transaction resume", (*Session).ResumeTransaction, "Check an abandoned transaction again", "$ID"),

		operation("client list", (*Session).ListClients, "List producers and consumers", "--search 10.0.0.7"),
		operation("client get", (*Session).GetClient, "Show a client's state and threads", "billing 10.0.0.7@4711 --threads"),
		operation("config list", (*Session).ListSettings, "Explain the brokers' settings, the changed ones first", "-s retention"),
		operation("config get", (*Session).GetSetting, "Explain one setting, with each broker's value", "fileReservedTime"),
		operation("config set", (*Session).SetSetting, "Change a setting", "fileReservedTime 96 --broker broker-a"),
		operation("user list", (*Session).ListUsers, "List users", ""),
		operation("user create", (*Session).CreateUser, "Create a user", "shop --password - < secret.txt"),
		operation("user update", (*Session).UpdateUser, "Change a user", "shop --disabled"),
		operation("user delete", (*Session).DeleteUser, "Delete a user with its policies", "shop"),
		operation("policy list", (*Session).ListPolicies, "List what users may do", "--search shop"),
		operation("policy set", (*Session).SetPolicy, "Allow or deny actions on a resource", "shop 'Topic:orders*' Pub,Sub,Get"),
		operation("policy delete", (*Session).DeletePolicy, "Delete the entry for a resource", "shop 'Topic:orders*'"),
		operation("audit list", (*Session).ListAudit, "List the latest changes and denials", "--limit 20"),

		operation("mirror list", (*Session).ListMirrors, "List the mirrors of other clusters", ""),
		operation("mirror status", (*Session).GetMirror, "Show a mirror's lag, and whether its source is still needed", "move"),
		operation("mirror create", (*Session).CreateMirror, "Copy topics, groups and offsets from another cluster",
			"move --from old:9876 --topics 'orders*'"),
		operation("mirror pause", (*Session).PauseMirror, "Pause copying", "move"),
		operation("mirror resume", (*Session).ResumeMirror, "Resume copying, or change the rate or login", "move --rate 5000"),
		operation("mirror promote", (*Session).PromoteMirror, "Close topics at the source, and open them here", "move"),
		operation("mirror delete", (*Session).DeleteMirror, "End a mirror, and keep its topics", "move"),

		operation("export", (*Session).Export, "Write topics, groups, limits and addresses as YAML", "> cluster.yaml"),
		operation("apply", (*Session).Apply, "Create and change topics and groups from a file", "cluster.yaml --dry-run"),
	}
}
