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
            hbcore_group_here == 1 unless on (instance) time() - hbcore_data_timestamp_seconds > 90
          )) > 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Two nodes run the group {{ $labels.group }} at once"
          description: "Data may be damaged now. Switch off the machine whose newest data you can do without."

      - alert: HbtuiGroupDown
        expr: |
          max by (cluster, group) (hbcore_group_wanted) == 1
            unless on (cluster, group) max by (cluster, group) (hbcore_group_state{state="started"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The group {{ $labels.group }} runs on no node"
          description: "hbctl status says why, and hbctl output RESOURCE what its script printed."

      - alert: HbtuiAlarm
        expr: max by (cluster, code, about, severity) (hbcore_alarm)
        for: 30s
        annotations:
          summary: >-
            {{ with printf "hbcore_alarm{code=%q,about=%q}" $labels.code $labels.about | query
            }}{{ . | first | label "text" }}{{ end }}
          description: "An alarm of the cluster {{ $labels.cluster }}. hbctl status has all that belongs to it."

      - alert: HbtuiClusterSilent
        expr: max by (cluster) (last_over_time(hbcore_info[1d])) unless on (cluster) max by (cluster) (hbcore_info)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No node of the cluster {{ $labels.cluster }} answers any more"
          description: "Its services may all be down. If you have removed or renamed the cluster, this ends after a day."

      - alert: HbtuiNoAnswer
        expr: hbcore_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No cluster daemon answers on {{ $labels.instance }}"
          description: "This machine takes nothing over. Look there: systemctl status hbcored"

      - alert: HbtuiDataOld
        expr: time() - hbcore_data_timestamp_seconds > 180
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has told nothing new of its cluster for {{ $value | humanizeDuration }}"
          description: "Look there: systemctl status hbtui-metrics.timer. If its clock is wrong, correct that first."

      - alert: HbtuiResourceFailed
        expr: max by (cluster, group, resource) (hbcore_resource_failures) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.resource }} of the group {{ $labels.group }} has failed"
          description: "It may run again already. hbctl output RESOURCE says why; hbctl cleanup RESOURCE ends this alert."

      - alert: HbtuiMovesOften
        expr: sum by (cluster, group) (max by (cluster, group, node) (changes(hbcore_group_here[1h]))) >= 6
        labels: {severity: warning}
        annotations:
          summary: "The group {{ $labels.group }} moved three times or more within an hour"
          description: "hbctl events says why it went each time."

      - alert: HbtuiStandbyForgotten
        expr: max by (cluster, node) (hbcore_node_state{state=~"standby|maintenance"}) == 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has been in standby or maintenance for a day"
          description: "It takes nothing over. If the work there is done: hbctl online {{ $labels.node }}"

      - alert: HbtuiRealServerDown
        expr: hbcore_real_server_up == 0 and on (instance) hbcore_balancer_active == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.server }} behind {{ $labels.service }} fails its checks"
          description: "The load balancer sends it nothing. hbctl lvs status has its last answer."
