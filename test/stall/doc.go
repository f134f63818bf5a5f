// Package stall measures the real binary while 2,000 connections stall, with default settings and on each engine:
//
//	make stall
//
// Each benchmark reports the peak of the broker's private memory (RssAnon) and how a healthy client fares meanwhile.
// BenchmarkSendsBesideASearch measures what a search costs that client.
package stall
