// Package admin has the commands of `skylark admin` that change the roles of servers.
//
//	handover   gives the role of master to another replica while clients send (SKYLARK_HANDOVER), or, in a group without
//	           controllers, takes a broker out of use so that it can be stopped: --drain, and --undo
//	controller lists, adds, removes and replaces the members of a group of controllers (SKYLARK_CONTROLLER_MEMBERS)
package admin
