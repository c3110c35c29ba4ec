# hbtui: Prometheus alerting rules, @MARK@.
# On the Prometheus server, copy this file to /etc/prometheus/rules-hbtui.yml and add to prometheus.yml:
#     rule_files: [rules-hbtui.yml]
#
# Each node reports its view of the whole cluster, so most rules aggregate over the nodes. The daemon's own
# notifications (`alerts` in hbcore.yaml) arrive within seconds; these rules also fire when it cannot send any.
groups:
  - name: hbtui
    rules:
      - alert: HbtuiTwoOwners
        expr: |
          count by (cluster, group) (max by (cluster, group, node) (
            hbcore_group_active == 1 unless on (instance) time() - hbcore_data_timestamp_seconds > 90
          )) > 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Split-brain: group {{ $labels.group }} is running on several nodes"
          description: "Data may be corrupted. Power off the node whose recent changes you can afford to lose."

      - alert: HbtuiGroupDown
        expr: |
          max by (cluster, group) (hbcore_group_enabled) == 1
            unless on (cluster, group) max by (cluster, group) (hbcore_group_state{state=~"started|maintenance"}) == 1
          or max by (cluster, group) (hbcore_group_enabled) == 1
            and on (cluster, group) label_replace(hbcore_alarm{code="maintenance-owner-lost"}, "group", "$1", "subject", "(.*)")
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} is not running on any node"
          description: "Run hbctl status for the cause, and hbctl resource logs RESOURCE for the script output."

      - alert: HbtuiAlarm
        expr: max by (cluster, code, subject, severity) (hbcore_alarm)
        for: 30s
        annotations:
          summary: >-
            {{ with printf "hbcore_alarm{code=%q,subject=%q}" $labels.code $labels.subject | query
            }}{{ . | first | label "text" }}{{ end }}
          description: "Alarm in cluster {{ $labels.cluster }}. Run hbctl status for details."

      - alert: HbtuiClusterSilent
        expr: max by (cluster) (last_over_time(hbcore_info[1d])) unless on (cluster) max by (cluster) (hbcore_info)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No node of cluster {{ $labels.cluster }} is responding"
          description: "All its services may be down. If the cluster was removed or renamed, this alert clears after a day."

      - alert: HbtuiNoAnswer
        expr: hbcore_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The cluster daemon is not responding on {{ $labels.instance }}"
          description: "Groups cannot fail over to this node. Run systemctl status hbcored on it, or systemctl status pacemaker corosync."

      - alert: HbtuiDataOld
        expr: time() - hbcore_data_timestamp_seconds > 180
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not updated its cluster metrics for {{ $value | humanizeDuration }}"
          description: "Check the clock on the node, then run systemctl status hbtui-metrics.timer there."

      # With Pacemaker, the metric counts failures on the resource's current node. After a failover, only the alarm remains.
      - alert: HbtuiResourceFailed
        expr: |
          max by (cluster, group, resource) (hbcore_resource_failures) > 0
            or max by (cluster, group, resource) (hbcore_resource_failures) and on (cluster, resource)
              label_replace(hbcore_alarm{code="pcmk-failed"}, "resource", "$1", "subject", "(.+)")
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.resource }} in group {{ $labels.group }} has failed"
          description: "It may have recovered. See hbctl resource logs RESOURCE, and clear this alert with hbctl resource cleanup RESOURCE."

      - alert: HbtuiMovesOften
        expr: sum by (cluster, group) (max by (cluster, group, node) (changes(hbcore_group_active[1h]))) >= 6
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} moved at least three times within an hour"
          description: "Run hbctl events for the cause of each move."

      - alert: HbtuiStandbyForgotten
        expr: max by (cluster, node) (hbcore_node_state{state=~"standby|maintenance"}) == 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has been in standby or maintenance for a day"
          description: "Groups cannot fail over to it. When the work is done, run hbctl online {{ $labels.node }}"

      - alert: HbtuiRealServerDown
        expr: hbcore_real_server_up == 0 and on (instance) hbcore_balancer_active == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Real server {{ $labels.server }} of {{ $labels.service }} is failing its health checks"
          description: "It receives no new connections. Run hbctl lb status for the last check result."

      # HbtuiAlarm reports each DRBD problem at once. These two rules are for those that do not end.
      - alert: HbtuiReplicationDown
        expr: min by (cluster, group, resource) (sum without (state) (hbcore_drbd_state{state=~"in-sync|resyncing"})) == 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "DRBD resource {{ $labels.resource }} of group {{ $labels.group }} has not replicated for 15 minutes"
          description: "New data exists on one node only, and the group cannot fail over. Run hbctl drbd status."

      - alert: HbtuiResyncStalled
        expr: max by (cluster, group, resource) (changes(hbcore_drbd_resync_ratio[15m])) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The resync of DRBD resource {{ $labels.resource }} of group {{ $labels.group }} makes no progress"
          description: "The group cannot fail over until it has finished. Run hbctl drbd status, and check the replication link."
