// Package console tests the web console in headless Chromium, and its diagnosis with Apache's Go client. `make console` runs it.
//
//	SKYLARK      the binary
//	CHROMIUM     the browser, if it is not on the PATH
//	SCREENSHOTS  a directory for pictures of the pages
//	NAMESRV      a running Java cluster for TestDiagnosis, TestSearch and TestStoryAndClients; TestJava sets it
package console
