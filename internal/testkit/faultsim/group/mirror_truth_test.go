package group

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.yaml.in/yaml/v3"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/metrics"
	"skylark/internal/ops"
	"skylark/internal/shared/insight"
)

type alertRule struct {
	Alert, Expr string
	For         time.Duration
}

// mirrorAlerts are the rules that Skylark ships.
var mirrorAlerts = sync.OnceValue(func() (rules []alertRule) {
	var file struct{ Groups []struct{ Rules []alertRule } }
	sure(0, yaml.Unmarshal(sure(os.ReadFile("../../../../deploy/monitoring/alerts.yml")), &file))
	for _, g := range file.Groups {
		rules = append(rules, g.Rules...)
	}
	return slices.DeleteFunc(rules, func(r alertRule) bool { return !strings.HasPrefix(r.Alert, "SkylarkMirror") })
})

var comparison = regexp.MustCompile(`^(\w+(?: \+ \w+)*) (>|==) (\d+)$`)

// holds evaluates comparisons of sums, joined by "and". As in PromQL, a missing series makes them false.
func (r alertRule) holds(series map[string]float64) bool {
	for clause := range strings.SplitSeq(r.Expr, " and ") {
		parts, sum := comparison.FindStringSubmatch(clause), 0.0
		if parts == nil {
			panic("BUG: the simulation cannot evaluate " + r.Expr)
		}
		for name := range strings.SplitSeq(parts[1], " + ") {
			value, ok := series[name]
			if sum += value; !ok {
				return false
			}
		}
		if limit := sure(strconv.ParseFloat(parts[3], 64)); parts[2] == ">" && sum <= limit || parts[2] == "==" && sum != limit {
			return false
		}
	}
	return true
}

// scrape returns the mirror's series by name.
func (w *mirrored) scrape() map[string]float64 {
	var page strings.Builder
	s, series := &metrics.Scrape{Limit: 1000}, map[string]float64{}
	w.copy.awaitMaster().process.collect(s)
	sure(0, s.WriteText(&page))
	for line := range strings.Lines(page.String()) {
		if name, _, _ := strings.Cut(line, "{"); strings.Contains(line, `mirror="m"`) {
			series[name] += sure(strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndex(line, " "):]), 64))
		}
	}
	return series
}

// signals is what an operator sees of the mirror.
type signals struct {
	state    ops.MirrorPhase
	failing  []string // the topic of each queue with a problem
	warnings []string
	series   map[string]float64
	alerts   []alertRule
}

func (w *mirrored) signals() (s signals) {
	result, warnings, _ := w.copy.run("mirror status", "m")
	if status, ok := result.(*ops.MirrorStatus); ok {
		s.state = status.State
		for _, q := range status.Queues {
			s.failing = append(s.failing, q.Topic)
		}
	}
	s.warnings, s.series = warnings, w.scrape()
	s.alerts = slices.DeleteFunc(slices.Clone(mirrorAlerts()), func(r alertRule) bool { return !r.holds(s.series) })
	return s
}

// reveal reports whether status, metrics and an alert all show a difference, as "topic orders", "group g" or "broker b".
func (s signals) reveal(subject string) bool {
	switch {
	case len(s.alerts) == 0:
		return false
	case s.state == ops.MirrorInterrupted:
		return s.series["skylark_mirror_up"] == 0
	case s.state != ops.MirrorStopped:
		return false
	case strings.HasPrefix(subject, "offsets of "):
		return s.warnsOf(subject) && len(s.failing) > 0 || s.reveal(strings.TrimPrefix(subject, "offsets of "))
	case strings.Contains(subject, codec.RetryTopicPrefix) && s.reveal("topic "+changingTopic): // a purge covers the retries
		return true
	case slices.Contains(s.failing, strings.TrimPrefix(subject, "topic ")):
		return s.series["skylark_mirror_failing_queues"] == float64(len(s.failing))
	}
	return s.series["skylark_mirror_omissions"] > 0 && s.warnsOf(subject)
}

func (s signals) warnsOf(subject string) bool {
	return strings.Contains(strings.Join(s.warnings, "\n"), subject+" ")
}

// expectTruth waits until the copy equals the source wherever the operator is not told otherwise.
func (w *mirrored) expectTruth() (s signals, differences map[string]string) {
	if w.copy.repairAll(); w.status().Paused {
		w.tell(insight.MirrorChange{Action: insight.ResumeMirror})
	}
	for end, pause := time.Now().Add(2*waitLimit), time.Second; ; pause = min(2*pause, 8*time.Second) {
		elapse(pause)
		differences, s = w.differences(), w.signals()
		w.note("differences: %v; signals: %v", differences, s)
		hidden := maps.Clone(differences)
		if maps.DeleteFunc(hidden, func(subject, _ string) bool { return s.reveal(subject) }); len(hidden) == 0 {
			return s, differences
		} else if time.Now().After(end) {
			w.fatalf("silent difference: %v; the operator sees %v", hidden, s)
		}
	}
}

// expectAlertLasts checks that a rule holds for as long as Prometheus waits, unless the differences go.
func (w *mirrored) expectAlertLasts(rule alertRule) {
	const scrapeInterval = 15 * time.Second
	for range rule.For / scrapeInterval {
		if elapse(scrapeInterval); !rule.holds(w.scrape()) && len(w.differences()) > 0 {
			w.fatalf("silent difference: %s ends before it fires: %v", rule.Alert, w.differences())
		}
	}
}

// reconcile does what the status and the manual say, until the copy is equal and nothing complains.
func (w *mirrored) reconcile() {
	var s signals
	var differences map[string]string
	for range 20 {
		if s, differences = w.expectTruth(); s.state == ops.MirrorCopying && len(s.alerts) == 0 {
			return
		}
		if len(differences) > 0 && w.rnd.IntN(16) == 0 {
			w.expectAlertLasts(s.alerts[0])
		}
		elapse(11 * time.Second) // the back-offs of a survey and a queue, so that no deletion covers up for a passing problem
		s = w.signals()
		for _, text := range s.warnings {
			if _, command, ok := strings.Cut(text, "run: topic purge "); ok {
				w.copy.admin("topic purge", strings.Fields(strings.Replace(command, "--before ", "--before=", 1))...)
			}
		}
		for _, name := range slices.Concat(slices.Compact(s.failing), w.status().Omitted) {
			if codec.ValidateTopic(name) == nil && isChanging(name) {
				w.note("delete the copy of %s", name)
				w.copy.must(w.copy.awaitMaster(), deleteTopic(name))
			}
		}
	}
	w.fatalf("no progress: the mirror is not mended: %v; the operator sees %v", differences, s)
}

// mostQueues is how many a changing topic ever has. Removed ones are compared too.
const mostQueues = 3

func isChanging(name string) bool { return strings.Contains(strings.ToLower(name), changingGroup) }

func (w *world) changingTopics() map[string]*body.TopicConfig {
	var all body.TopicConfigSerializeWrapper
	w.fetch(w.awaitMaster(), codec.ReqGetAllTopicConfig, &all)
	maps.DeleteFunc(all.TopicConfigTable, func(name string, _ *body.TopicConfig) bool { return !isChanging(name) })
	return all.TopicConfigTable
}

// differences compares the sites without asking the mirror. It has one for each subject that differs.
func (w *mirrored) differences() map[string]string {
	found, followed := map[string]string{}, map[string]bool{}
	compare := func(subject, what string, there, here any) {
		if fmt.Sprint(there) != fmt.Sprint(here) {
			found[subject] = fmt.Sprintf("%s is %v at the source and %v at the copy", what, there, here)
		}
	}
	if _, _, err := w.run("broker get", "broker-b"); err == nil {
		found["broker broker-b"] = "it is only at the source"
	}
	if w.has(guarded) {
		compare("user app", "it", w.account("app"), w.copy.account("app"))
	}
	theirs, ours := w.changingTopics(), w.copy.changingTopics()
	there, here := w.tablesOf(w.awaitMaster()), w.copy.tablesOf(w.copy.awaitMaster())
	for key := range there { // a group follows once it has an offset
		var queue slot
		var group string
		if n, _ := fmt.Sscanf(strings.Replace(key, "@", " ", 1), "offset %s %s %d", &queue.topic, &group, &queue.queueID); n < 3 ||
			!strings.HasPrefix(queue.topic, changingTopic) || there["group "+group] == "" || theirs[queue.topic] == nil {
			continue
		}
		followed[group], followed[codec.RetryTopic(group)], followed[codec.DLQTopic(group)] = true, true, true
		compare("group "+group, "it", there["whole group "+group], here["whole group "+group])
		if mode := "mode " + queue.topic + "@" + group; there[mode] != "" {
			compare("topic "+queue.topic, mode, there[mode], here[mode])
		}
		if queue.queueID < theirs[queue.topic].ReadQueueNums {
			compare("offsets of topic "+queue.topic, key, w.copy.clamp(queue, there[key]), w.copy.clamp(queue, here[key]))
		}
	}
	for key := range here {
		if isChanging(key) && there[key] == "" && (strings.HasPrefix(key, "group ") || strings.HasPrefix(key, "topic ")) {
			found[key] = "it is only at the copy"
		}
	}
	for name, want := range theirs {
		subject, got := "topic "+name, ours[name]
		if ordinary := strings.HasPrefix(name, changingTopic); got == nil {
			compare(subject, "its existence", ordinary || followed[name], false)
			continue
		} else if ordinary {
			compare(subject, "its configuration",
				[]any{want.WriteQueueNums, want.Order, want.Attributes, want.Perm & codec.PermRead, true},
				[]any{got.WriteQueueNums, got.Order, got.Attributes, got.Perm & codec.PermRead, got.ReadQueueNums >= want.ReadQueueNums})
		}
		if codec.IsRetryTopic(name) && theirs[changingTopic] == nil {
			continue // a purge of the deleted topic may hide its retries, and cannot be repeated at the copy
		}
		for id := range max(want.ReadQueueNums, got.ReadQueueNums, mostQueues) {
			original, copied := w.bothContents(slot{name, id, 0})
			compare(subject, fmt.Sprint("queue ", id), original, copied)
		}
	}
	return found
}

// account returns a user with password and policies, or "".
func (w *world) account(name string) string {
	user := w.must(w.awaitMaster(), request(codec.ReqAuthGetUser, &codec.UserRequestHeader{Username: name}, nil))
	if len(user.Body) == 0 {
		return ""
	}
	policies := w.must(w.awaitMaster(), request(codec.ReqAuthGetACL, &codec.ACLRequestHeader{Subject: "User:" + name}, nil))
	return string(user.Body) + string(policies.Body)
}

// expectPermissionShown waits for the warning of a topic that is read-only at the source, and so equal until its promotion.
func (w *mirrored) expectPermissionShown() {
	w.await("the status warns of a read-only topic", func() bool {
		s := w.signals()
		return w.changingTopics()[changingTopic].Perm&codec.PermWrite != 0 ||
			s.warnsOf("topic "+changingTopic+" is read-only") || s.reveal("topic "+changingTopic)
	})
}

// bothContents leaves out what either site has let expire. Retries and dead letters are aligned by the ends of their queues,
// because one that is purged before it is copied takes no offset at the copy.
func (w *mirrored) bothContents(queue slot) (there, here []string) {
	var shift codec.QueueOffset
	if !strings.HasPrefix(queue.topic, changingTopic) {
		shift = w.copy.endOf(queue) - w.endOf(queue)
	}
	skip := func(site *world, shift codec.QueueOffset) codec.QueueOffset {
		if at := site.expiredBefore(queue); at > 0 {
			return at + shift
		}
		return 0
	}
	return w.contents(slot{queue.topic, queue.queueID, max(skip(w.copy, -shift), 0)}),
		w.copy.contents(slot{queue.topic, queue.queueID, max(skip(w.world, shift), 0)})
}

func (w *world) endOf(queue slot) codec.QueueOffset {
	req := request(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: queue.topic, QueueID: queue.queueID}, nil)
	return codec.QueueOffset(sure(strconv.Atoi(w.must(w.awaitMaster(), req).Get("offset"))))
}

// noteExpired records what a site's own retention may have taken on any replica, which is no difference.
func (w *world) noteExpired() {
	w.expired = map[slot]codec.QueueOffset{}
	for name, c := range w.changingTopics() {
		for id := range max(c.ReadQueueNums, mostQueues) {
			w.expired[slot{name, id, 0}] = w.endOf(slot{name, id, 0})
		}
	}
}

func (w *world) expiredBefore(queue slot) codec.QueueOffset {
	first := w.expired[queue]
	if first > 0 {
		for _, d := range w.readAsMirror(queue) {
			first = min(first, d.at.offset)
		}
	}
	return first
}

// clamp makes all offsets beyond an end of a queue the same.
func (w *world) clamp(queue slot, offset string) string {
	bounds := w.observer.callAt(w.awaitMaster(), pull(codec.ToolsConsumerGroup, queue))
	if offset == "" || bounds == nil {
		return offset
	}
	number := func(text string) int { n, _ := strconv.Atoi(text); return n }
	return fmt.Sprint(min(max(number(offset), number(bounds.Get("minOffset"))), number(bounds.Get("maxOffset"))))
}

// contents lists the bodies of a queue, and in an ordinary topic their offsets.
func (w *world) contents(from slot) (list []string) {
	for _, d := range w.readAsMirror(from) {
		if strings.HasPrefix(from.topic, changingTopic) {
			d.body = fmt.Sprint(d.at.offset, ":", d.body)
		}
		list = append(list, d.body)
	}
	return list
}

// readAsMirror is readQueue for removed queues too.
func (w *world) readAsMirror(from slot) (all []delivery) {
	for master := w.awaitMaster(); ; {
		req := pull(codec.ToolsConsumerGroup, from)
		req.SetBool(insight.FromMirror, true)
		answer := w.observer.callAt(master, req)
		next := skipsTo(answer)
		for _, d := range w.deliveries(answer) {
			all, next = append(all, d), d.at.offset+1
		}
		if next <= from.offset {
			return all
		}
		from.offset = next
	}
}
