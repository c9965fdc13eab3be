# Alerts for Spacegrid. Scrape each cluster as a job of its own whose name begins with "spacegrid".
# Written by: go test ./internal/monitoring -update
groups:
  - name: spacegrid
    rules:
      - alert: SpacegridNotFormed
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="not-formed"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The members have not formed a cluster"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridPartitionsMissing
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="partitions-missing"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No store has some partitions that the grid had"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridNoLeader
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="no-leader"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A group has no leader"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridReplicasDiffer
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="replicas-differ"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Replicas differ, and no majority says which is right"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridSinkHeldBack
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="sink-held-back"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Writes are refused because a required sink is too far behind"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridNameUsedTwice
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="name-used-twice"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Two processes have the name of one member"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridMemberUnreachable
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="member-unreachable"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A member runs, but cannot be reached at its address"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridMemberAway
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="member-away"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A member does not answer"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridDiskFull
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="disk-full"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A member's disk is nearly full"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridMemoryHigh
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="memory-high"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A member's memory is near its limit"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridCertificateTrouble
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="certificate-trouble"}) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "A certificate expires soon, or new files for it are refused"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridSinkAway
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="sink-away"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A sink fails"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridSinkRefused
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="sink-refused"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A sink has refused changes"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridSinkPaused
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="sink-paused"}) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Changes pile up for a paused sink"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridSinkBehind
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="sink-behind"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A sink does not keep up"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridReplicaBehind
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="replica-behind"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A member's replicas are not in step"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridCopiesShort
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="copies-short"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "There are fewer members than copies were asked for"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridMoveBlocked
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="move-blocked"}) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A member cannot take a replica"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridDiskFilling
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="disk-filling"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Less than a tenth of a member's disk is free"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridDiskSlow
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="disk-slow"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A member's disk takes long to sync"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridClocksApart
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="clocks-apart"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A member's clock differs from the others'"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridBackupOld
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="backup-old"}) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A member's store has not been copied in time"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridVersionsDiffer
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="versions-differ"}) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The members run different releases"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridUpgradeUnfinished
        expr: max by (job) (spacegrid_alarm{job=~"spacegrid.*",name="upgrade-unfinished"}) == 1
        for: 24h
        labels: {severity: warning}
        annotations:
          summary: "All members know a higher level than the cluster's"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridMemberDown
        expr: up{job=~"spacegrid.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape a member"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridGroupLeaderless
        expr: sum by (job, group) (spacegrid_raft_is_leader{job=~"spacegrid.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No member that is scraped leads a group"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridLeadersFlap
        expr: max by (job, group) (changes(spacegrid_raft_term{job=~"spacegrid.*"}[15m])) > 3
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "A group keeps changing its leader"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridRequestsFail
        expr: (sum by (job) (rate(spacegrid_ops_total{job=~"spacegrid.*",op!~"health|metrics|inspect|describe|connection",result=~"unavailable|indeterminate|full|internal"}[5m])) or 0 * sum by (job) (spacegrid_ops_total{job=~"spacegrid.*"})) / sum by (job) (rate(spacegrid_ops_total{job=~"spacegrid.*",op!~"health|metrics|inspect|describe|connection"}[5m])) > 0.01
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "More than 1% of requests fail by the grid's fault"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
      - alert: SpacegridCommitsSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(spacegrid_commit_seconds_bucket{job=~"spacegrid.*"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 1% of commits take over half a second"
          description: "Run spacegrid doctor, or open a member's console: both say where, and what to do."
