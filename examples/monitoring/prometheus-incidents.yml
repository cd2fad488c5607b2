# One alert for each incident of Threadkeeper. README.md beside this file says how to use it.
groups:
  - name: threadkeeper-incidents
    # The rules look back for a minute, so scrape at least every 30 seconds.
    interval: 15s
    rules:
      # A deployment is a job in one namespace. None of its targets responds, or service discovery has dropped them within the last day.
      - record: threadkeeper:unreachable
        expr: >-
          group by (job, namespace) (last_over_time(up{job="threadkeeper"}[1d]))
          unless on (job, namespace) up == 1

      # An incident outlasts a failed scrape. A crash loop also outlasts the wait for the next restart.
      - record: threadkeeper:incident
        expr: >-
          max_over_time(threadkeeper_incident[1m])
          or (max_over_time(threadkeeper_incident{code="crash-loop"}[6m]) and on (job, namespace, instance) min_over_time(up[1m]) == 0)
          or (max_over_time(threadkeeper_incident{code="crash-loop"}[6m]) and on (job, namespace) max_over_time(threadkeeper:unreachable[1m]))

      # Failed scrapes are an incident too. Its value is 0, so a cause that the process has named comes first.
      - record: threadkeeper:incident
        expr: min_over_time(up{job="threadkeeper"}[1m]) == 0 or threadkeeper:unreachable * 0
        labels: { subject: the process, code: down, level: bad }

      # The subjects with a finding, on any target. That of a replaced pod counts for 3 minutes, while the next pod finds it again.
      # Failed scrapes don't add up like this, because each pod has some in a rolling deploy.
      - record: threadkeeper:trouble
        expr: >-
          group by (job, namespace, subject) (
            threadkeeper:incident{code!="down"}
            or (max_over_time(threadkeeper_incident[3m]) unless on (job, namespace, instance) up)
          )

      # The worst cause of each subject that has been in trouble for 3 minutes. With `for`, each new cause would restart the wait.
      - alert: ThreadkeeperIncident
        expr: >-
          topk by (job, namespace, subject) (1, max by (job, namespace, subject, code, level) (
            (
              threadkeeper:incident
              and on (job, namespace, instance, subject) threadkeeper:incident offset 1m
              and on (job, namespace, instance, subject) threadkeeper:incident offset 2m
              and on (job, namespace, instance, subject) threadkeeper:incident offset 3m
            ) or (
              threadkeeper:incident{code!="down"}
              and on (job, namespace, subject) threadkeeper:trouble offset 1m
              and on (job, namespace, subject) threadkeeper:trouble offset 2m
              and on (job, namespace, subject) threadkeeper:trouble offset 3m
            )
          ))
        labels:
          severity: '{{ if eq $labels.level "bad" }}critical{{ else }}warning{{ end }}'
        annotations:
          summary: "{{ $labels.subject }}: {{ $labels.code }}"
          description: >-
            Run `npx threadkeeper status`, or open the web page. Both have the cause, and say what to do.
            If the process is down, read its log, and start it again.
