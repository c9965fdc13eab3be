package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spacegrid/spacegrid/internal/proof/runner/plan"
)

// lineWidth is where lists of suites are wrapped.
const lineWidth = 120

// report says what has and has not run. It returns false if a selected part has failed or cannot run on this machine.
func (l *longRun) report(run *progress, interrupted bool) bool {
	fmt.Fprintf(l.out, "\nran, in %s of %s:\n", seconds(run.Spent), run.Settings.Budget)
	for _, id := range run.Done {
		h := l.state.Parts[id]
		result := cmp.Or(h.Unfinished, h.Last)
		fmt.Fprintf(l.out, "  %-8s %8s  %s\n", result.Verdict, seconds(result.Took), id)
		if result.Verdict == plan.Passed {
			continue
		}
		fmt.Fprintf(l.out, "      %s; see %s\n", result.Why, result.Log)
		if i := slices.IndexFunc(l.jobs, func(j job) bool { return j.id == id }); i >= 0 {
			fmt.Fprintf(l.out, "      to repeat it: %s\n", l.jobs[i].makeLine(result.Seed, l.getenv("DATA")))
		}
	}
	if len(run.Done) == 0 {
		fmt.Fprintln(l.out, "  nothing")
	}
	why := "no time was left"
	if interrupted {
		why = "the run was interrupted; the same command resumes it"
	}
	l.reportNotRun(run.Commit, why, run.Done)
	counts := l.reportCounts(run.Commit)
	return counts[plan.HasFailed] == 0 && !slices.ContainsFunc(l.jobs, func(j job) bool { return j.missing != "" })
}

// reportNotRun lists the parts that are not in done, by the reason and by their standing.
func (l *longRun) reportNotRun(commit, why string, done []string) {
	standings := map[plan.Standing]string{
		plan.HasFailed: "failed earlier", plan.NeverRan: "never ran", plan.PassedEarlier: "passed earlier", plan.PassedOnThisCommit: "passed on this commit",
	}
	var reasons []string
	byReason := map[string][]job{}
	for _, j := range l.jobs {
		if slices.Contains(done, j.id) {
			continue
		}
		reason := cmp.Or(j.missing, why)
		if byReason[reason] == nil {
			reasons = append(reasons, reason)
		}
		byReason[reason] = append(byReason[reason], j)
	}
	for _, reason := range reasons {
		fmt.Fprintf(l.out, "not run: %s\n", reason)
		for standing := plan.HasFailed; standing <= plan.PassedOnThisCommit; standing++ {
			jobs := slices.DeleteFunc(slices.Clone(byReason[reason]), func(j job) bool { return l.state.Parts[j.id].Standing(commit) != standing })
			if len(jobs) > 0 {
				fmt.Fprintln(l.out, wrap("  "+standings[standing]+": ", nameJobs(jobs, standing != plan.HasFailed)))
			}
		}
	}
}

// reportCounts prints the last line.
func (l *longRun) reportCounts(commit string) map[plan.Standing]int {
	counts := map[plan.Standing]int{}
	for _, j := range l.jobs {
		counts[l.state.Parts[j.id].Standing(commit)]++
	}
	fmt.Fprintf(l.out, "parts: %d passed on this commit, %d passed earlier, %d failed, %d never ran\n",
		counts[plan.PassedOnThisCommit], counts[plan.PassedEarlier], counts[plan.HasFailed], counts[plan.NeverRan])
	return counts
}

// preview prints when each part would start if all kept to their estimates.
func (l *longRun) preview() {
	run := l.state.Run
	done := slices.Clone(run.Done)
	for _, start := range plan.Preview(l.waiting(), l.cores, l.left()) {
		j := l.job(start.ID)
		fmt.Fprintf(l.out, "%9s  %s, for %s: %s\n", seconds(start.At), j.id, start.Estimate().Round(time.Second),
			j.makeLine(j.seed(start.History, run.Seed), l.getenv("DATA")))
		done = append(done, j.id)
	}
	l.reportNotRun(run.Commit, "no time would be left", done)
	l.reportCounts(run.Commit)
}

// nameJobs returns the ids of jobs. If brief, several of one suite become a count.
func nameJobs(jobs []job, brief bool) []string {
	var names []string
	for len(jobs) > 0 {
		n := 1
		for brief && n < len(jobs) && jobs[n].suite.Name == jobs[0].suite.Name {
			n++
		}
		name := jobs[0].id
		if n > 1 {
			name = fmt.Sprintf("%s (%d parts)", jobs[0].suite.Name, n)
		}
		names, jobs = append(names, name), jobs[n:]
	}
	return names
}

func wrap(prefix string, names []string) string {
	lines := []string{prefix + names[0]}
	for _, name := range names[1:] {
		last := &lines[len(lines)-1]
		if len(*last)+len(name)+len(", ,") > lineWidth {
			*last += ","
			lines = append(lines, "    "+name)
		} else {
			*last += ", " + name
		}
	}
	return strings.Join(lines, "\n")
}
