# Alerts for Threadkeeper. What to do for each of them: README.md beside this file.
groups:
  - name: threadkeeper
    rules:
      # These two cover all findings. Raise 2m if your deploys leave the app without a worker for longer.
      - alert: ThreadkeeperUnhealthy
        expr: threadkeeper_finding{level="bad"} == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Work is not getting done: {{ $labels.code }} {{ $labels.pipeline }}"
          description: Run `npx threadkeeper status`, or open the web page. Both have the cause, and say what to do.

      # Keep this above 2m, or a single failed attempt raises it.
      - alert: ThreadkeeperNeedsAttention
        expr: threadkeeper_finding{level="warn"} == 1
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "Something needs attention: {{ $labels.code }} {{ $labels.pipeline }}"
          description: Run `npx threadkeeper status`, or open the web page. Both have the cause, and say what to do.

      - alert: ThreadkeeperDown
        expr: up{job="threadkeeper"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: See whether the process runs (`npx threadkeeper status`), and why it ended (its log). Start it again.

      - alert: ThreadkeeperReplicaNotServing
        expr: threadkeeper_serving == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} serves no clients"
          description: Ask its `/readyz` for the reason. If all replicas say "no quorum", read the errors in the log.

      - alert: ThreadkeeperDisconnected
        expr: threadkeeper_connected == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not reach its ensemble"
          description: Check the servers that the setting `connect` names, and the network to them. The process goes on by itself.

      - alert: ThreadkeeperDiskLow
        expr: threadkeeper_disk_low == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} is running out
          description: Run `npx threadkeeper status`. It names the largest topics, and what would free them.

      - alert: ThreadkeeperDiskNotWritable
        expr: threadkeeper_storage_writable == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The disk of {{ $labels.instance }} takes no writes
          description: Make room, for example with `npx threadkeeper purge`. Writes go on by themselves.

      - alert: ThreadkeeperPartitionDamaged
        expr: threadkeeper_event_log_partitions_damaged > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.instance }} are stopped or have lost records"
          description: See which with `npx threadkeeper status`, and check the files with `npx threadkeeper verify`.

      - alert: ThreadkeeperReplicaRestarted
        expr: increase(threadkeeper_replica_restarts_total[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: The thread of replica {{ $labels.replica }} died or hung, and was replaced
          description: Read the cause in the log of {{ $labels.instance }}.

      # One slow sync is over after 5 minutes, and is no alert.
      - alert: ThreadkeeperSlowDisk
        expr: increase(threadkeeper_slow_fsyncs_total[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} is slow, and all writes wait for it
          description: Find what else writes to this disk, or move `dataLogDir` to a disk of its own.

      - alert: ThreadkeeperGeneratorFailing
        expr: threadkeeper_pipeline_generator_failing == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The generator of {{ $labels.pipeline }} makes no events
          description: See why with `npx threadkeeper status`, and mend its source.

      # Without the label `cause`, so that a cause that changes does not restart the 5 minutes. Busy slots end at their timeout.
      - alert: ThreadkeeperPipelineStalled
        expr: max by (instance, pipeline) (threadkeeper_pipeline_stalled{cause!="slots-busy"}) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The pipeline {{ $labels.pipeline }} is not moving
          description: See the cause with `npx threadkeeper status`.

      - alert: ThreadkeeperHeldRuns
        expr: threadkeeper_pipeline_held_keys > 0
        labels:
          severity: warning
        annotations:
          summary: Runs of {{ $labels.pipeline }} wait for a retry or a cancel
          description: See the causes with `npx threadkeeper events runs list {{ $labels.pipeline }} --status held --stack`.

      - alert: ThreadkeeperDeadLetters
        expr: increase(threadkeeper_pipeline_dead_letters_total[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: The pipeline {{ $labels.pipeline }} gives events up
          description: >-
            See the errors with `npx threadkeeper events dlq show {{ $labels.pipeline }}`, mend the handler, and then
            `npx threadkeeper events dlq redrive {{ $labels.pipeline }}`.

      # Every stream has a few late events.
      - alert: ThreadkeeperEventsDiscarded
        expr: >-
          increase(threadkeeper_pipeline_discarded_total{cause!="late"}[15m]) > 0
          or increase(threadkeeper_pipeline_discarded_total{cause="late"}[15m]) >= 10
        labels:
          severity: warning
        annotations:
          summary: The operators of {{ $labels.pipeline }} discard events ({{ $labels.cause }})
          description: Run `npx threadkeeper status`, or read the log. For late events, both name what has moved the watermark.

      - alert: ThreadkeeperEventsParked
        expr: threadkeeper_pipeline_parked > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} events of {{ $labels.pipeline }} wait behind a failing one"
          description: >-
            Find it with `npx threadkeeper events parked {{ $labels.pipeline }}`, mend the cause, and then
            `npx threadkeeper events release {{ $labels.pipeline }}`.

      # Raise 120 if `ensemble.backup.everyMs` is more than a minute.
      - alert: ThreadkeeperBackupOld
        expr: threadkeeper_backup_age_seconds > 120
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A lost disk would lose the last {{ $value }} seconds
          description: The continuous backup is failing or too slow. `npx threadkeeper status` has the cause.

      - alert: ThreadkeeperWorkFailed
        expr: sum by (job, pipeline) (threadkeeper_pipeline_work_failed) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} dead letters or keys of {{ $labels.pipeline }} need attention"
          description: Open the pipeline on the web page, fix the cause, and then redrive, retry or discard them.

      # Raise 900 if your jobs may wait for longer.
      - alert: ThreadkeeperWorkWaits
        expr: threadkeeper_pipeline_work_oldest_waiting_seconds > 900 or threadkeeper_pipeline_merge_oldest_waiting_seconds > 900
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Events or steps of {{ $labels.pipeline }} have waited for more than 15 minutes
          description: See what holds them with `npx threadkeeper status`.

      # Raise 100 if your events come in larger bursts.
      - alert: ThreadkeeperLagGrows
        expr: deriv(threadkeeper_group_lag[15m]) > 0 and min_over_time(threadkeeper_group_lag[15m]) > 100
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The group {{ $labels.group }} falls behind in {{ $labels.topic }}
          description: Give the handler more `concurrency` if it waits, more `threads` if it computes, and the topic more partitions.

      - alert: ThreadkeeperAttemptsFail
        expr: >-
          sum by (job, pipeline, kind) (rate(threadkeeper_attempts_total{outcome=~"retry|failed"}[10m]))
          / sum by (job, pipeline, kind) (rate(threadkeeper_attempts_total{outcome=~"done|retry|failed", kind!="run"}[10m])) > 0.25
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Over a quarter of the {{ $labels.kind }} attempts of {{ $labels.pipeline }} fail
          description: The log and your traces have the errors.

      # Leave out the workflows that fail on purpose, as for a declined card.
      - alert: ThreadkeeperRunsFail
        expr: sum by (job, pipeline) (increase(threadkeeper_runs_ended_total{status="failed"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: Jobs or runs of {{ $labels.pipeline }} have failed
          description: See why with `npx threadkeeper events runs list {{ $labels.pipeline }} --status failed --stack`.
