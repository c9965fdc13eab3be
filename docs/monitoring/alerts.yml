# Alerts for Spacegrid. Scrape each cluster as a separate job whose name starts with "spacegrid".
# Written by: go test ./internal/status/monitoring -update
groups:
  - name: spacegrid
    rules:
      - alert: SpacegridMajorityLost
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="majority-lost"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A majority of a group has lost its data"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridTwoClusters
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="two-clusters"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Two clusters are behind the same seeds"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridNotFormed
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="not-formed"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The members have not formed a cluster"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridPartitionsMissing
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="partitions-missing"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Some partitions are missing from every store"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridNoLeader
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="no-leader"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A group has no leader"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridReplicasDiffer
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="replicas-differ"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Replicas have diverged and no majority agrees"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridSiteSealed
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="site-sealed"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A site refuses requests because another is, or may be, the primary"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridSinkHeldBack
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="sink-held-back"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Writes are rejected because a required sink is too far behind"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridWritesRefused
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="writes-refused"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Writes are rejected because a member is out of memory or disk space"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridNameUsedTwice
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="name-used-twice"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Two processes use the same member name"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridMemberUnreachable
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="member-unreachable"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A member is running but unreachable at its address"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridMemberAway
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="member-away"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A member is not responding"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridDiskFull
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="disk-full"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A member's disk is nearly full"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridMemoryHigh
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="memory-high"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A member's memory is near its limit"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridCertificateTrouble
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="certificate-trouble"}) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "A certificate expires soon, or its new files were rejected"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridOverloaded
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="overloaded"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A member refuses requests that it cannot answer in time"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridRoomRefusing
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="room-refusing"}) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A waiting room refuses visitors because their address has taken too many places"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridStandbyBehind
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="standby-behind"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A standby site or its backup lags, or the site could not take over"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridSinkAway
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="sink-away"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A sink is failing"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridSinkRefused
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="sink-refused"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A sink has rejected changes, or its table has rows that it did not write"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridSinkPaused
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="sink-paused"}) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A paused sink has a growing backlog"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridSinkBehind
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="sink-behind"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A sink is lagging"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridReaderWaiting
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="reader-waiting"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A reader is failing, or no member runs it"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridReaderBehind
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="reader-behind"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A reader is lagging, or the database keeps much log for it"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridReaderRefused
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="reader-refused"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A reader has left out rows that cannot be entries, or its tables have rejected transactions"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridConstraintsUnchecked
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="constraints-unchecked"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The grid acknowledges writes that a constraint of the database may refuse"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridQueryPartial
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="query-partial"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A unit's transactions search a space of which only some rows are in memory"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridIndexMissing
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="index-missing"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A unit often searches a large space without an index"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridTableMisfit
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="table-misfit"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A unit's structs no longer fit its tables"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridReaderReloaded
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="reader-reloaded"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A reader has lost its position and loaded its tables again"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridReplicaBehind
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="replica-behind"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A member's replicas are out of sync"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridCopiesShort
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="copies-short"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "There are fewer members than configured copies"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridZoneRisk
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="zone-risk"}) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The loss of one zone would stop a group"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridMoveBlocked
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="move-blocked"}) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A member cannot accept a replica"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridWritesPending
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="writes-pending"}) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Writes to an eventual space are not being committed"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridWritesHeld
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="writes-held"}) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Writes to an eventual space are held back because a clock is ahead"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridCollisionsDropped
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="collisions-dropped"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The full journal of an eventual space drops collisions"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridViewStale
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="view-stale"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A member's view of a space is stale"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridSpaceFilling
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="space-filling"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A space is near the size at which it refuses writes"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridJobsDead
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="jobs-dead"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A queue has jobs that are out of attempts"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridJobsOld
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="jobs-old"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Jobs of a queue are not being claimed in time, or wait too long for the tables"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridQueueUnfit
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="queue-unfit"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A queue is missing, or its settings stop or delete its jobs"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridScheduleLate
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="schedule-late"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A scheduled run keeps failing, or no process runs it"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridUnitUnready
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="unit-unready"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An instance of a unit takes no calls, or a member is slow to deploy it"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridUnitOutdated
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="unit-outdated"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An update has left instances on another version"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridUnitFailing
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="unit-failing"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The processes of a unit keep ending, or do not become ready"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridScalingIneffective
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="scaling-ineffective"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "More instances of a unit do not complete more calls"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridUnitNoSignal
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="unit-no-signal"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A provisioner cannot read the load of its unit"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridProvisionerAway
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="provisioner-away"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The provisioner of a unit has died or hangs"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridApplyFailed
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="apply-failed"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A member cannot apply its --apply file"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridDiskFilling
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="disk-filling"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A member's disk is filling up"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridDiskSlow
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="disk-slow"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A member's disk is slow to sync"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridClocksApart
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="clocks-apart"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A member's clock differs from the others'"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridBackupOld
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="backup-old"}) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A backup is overdue, failing or has a gap"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridVersionsDiffer
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="versions-differ"}) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The members run different releases"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridUpgradeUnfinished
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="upgrade-unfinished"}) == 1
        for: 24h
        labels: {severity: warning}
        annotations:
          summary: "All members support a higher level than the cluster uses"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridMemberDown
        expr: up{job=~"spacegrid.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape a member"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridGroupLeaderless
        expr: sum by (job, group) (spacegrid_raft_is_leader{job=~"spacegrid.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A group has no leader among the scraped members"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridLeadersFlap
        expr: max by (job, group) (changes(spacegrid_raft_term{job=~"spacegrid.*"}[15m])) > 3
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "A group keeps changing its leader"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridRequestsFail
        expr: (sum by (job) (rate(spacegrid_ops_total{job=~"spacegrid.*",op!~"health|metrics|inspect|describe|connection",result=~"unavailable|indeterminate|full|internal"}[5m])) or 0 * sum by (job) (spacegrid_ops_total{job=~"spacegrid.*"})) / sum by (job) (rate(spacegrid_ops_total{job=~"spacegrid.*",op!~"health|metrics|inspect|describe|connection"}[5m])) > 0.01
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "More than 1% of requests fail with server-side errors"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
      - alert: SpacegridCommitsSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(spacegrid_commit_seconds_bucket{job=~"spacegrid.*"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 1% of commits take over half a second"
          description: "Run spacegrid doctor or open a member's console to see what is affected and how to fix it."
