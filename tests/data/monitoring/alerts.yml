# What the alerting rules do, played by `promtool test rules`: tests/integration/cli/install/test_monitoring.py.
rule_files: [prometheus-rules.yml]
evaluation_interval: 15s
tests:
  - name: an ordinary move and a healthy cluster wake nobody
    interval: 15s
    input_series:
      - {series: 'hbcore_up{instance="a"}', values: 1x40}
      - {series: 'hbcore_up{instance="b"}', values: 1x40}
      - {series: 'hbcore_data_timestamp_seconds{instance="a"}', values: 0+15x40}
      - {series: 'hbcore_data_timestamp_seconds{instance="b"}', values: 0+15x40}
      - {series: 'hbcore_info{instance="a",cluster="shop",node="a"}', values: 1x40}
      - {series: 'hbcore_info{instance="b",cluster="shop",node="b"}', values: 1x40}
      - {series: 'hbcore_group_enabled{instance="a",cluster="shop",group="web"}', values: 1x40}
      - {series: 'hbcore_group_state{instance="a",cluster="shop",group="web",state="started"}', values: 1x10 0 0 1x28}
      - {series: 'hbcore_group_active{instance="a",cluster="shop",group="web",node="a"}', values: 1x14 0x26}
      - {series: 'hbcore_group_active{instance="b",cluster="shop",group="web",node="b"}', values: 0x10 1x30}
    alert_rule_test:
      - {eval_time: 9m, alertname: HbtuiTwoOwners}
      - {eval_time: 3m30s, alertname: HbtuiTwoOwners}
      - {eval_time: 3m, alertname: HbtuiGroupDown}
      - {eval_time: 9m, alertname: HbtuiGroupDown}
      - {eval_time: 9m, alertname: HbtuiAlarm}
      - {eval_time: 9m, alertname: HbtuiClusterSilent}
      - {eval_time: 9m, alertname: HbtuiNoAnswer}
      - {eval_time: 9m, alertname: HbtuiDataOld}
      - {eval_time: 9m, alertname: HbtuiMovesOften}

  - name: two nodes run a group, one of them is asked in two ways
    interval: 15s
    input_series:
      - {series: 'hbcore_data_timestamp_seconds{instance="a"}', values: 0+15x40}
      - {series: 'hbcore_data_timestamp_seconds{instance="b"}', values: 0+15x40}
      - {series: 'hbcore_data_timestamp_seconds{instance="b2"}', values: 0+15x40}
      - {series: 'hbcore_group_active{instance="a",cluster="shop",group="web",node="a"}', values: 1x40}
      - {series: 'hbcore_group_active{instance="b",cluster="shop",group="web",node="b"}', values: 1x40}
      - {series: 'hbcore_group_active{instance="b",cluster="shop",group="db",node="b"}', values: 1x40}
      - {series: 'hbcore_group_active{instance="b2",cluster="shop",group="db",node="b"}', values: 1x40}
    alert_rule_test:
      - eval_time: 3m
        alertname: HbtuiTwoOwners
        exp_alerts:
          - exp_labels: {cluster: shop, group: web, severity: critical}
            exp_annotations:
              summary: "Split-brain: group web is running on several nodes"
              description: Data may be corrupted. Power off the node whose recent changes you can afford to lose.

  - name: what a dead node left in its file counts for nothing
    interval: 15s
    input_series:
      - {series: 'hbcore_data_timestamp_seconds{instance="a"}', values: 0x40}
      - {series: 'hbcore_data_timestamp_seconds{instance="b"}', values: 0+15x40}
      - {series: 'hbcore_group_active{instance="a",cluster="shop",group="web",node="a"}', values: 1x40}
      - {series: 'hbcore_group_active{instance="b",cluster="shop",group="web",node="b"}', values: 1x40}
    alert_rule_test:
      - {eval_time: 9m, alertname: HbtuiTwoOwners}
      - eval_time: 9m
        alertname: HbtuiDataOld
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations:
              summary: a has not updated its cluster metrics for 9m 0s
              description: "Check the clock on the node, then run systemctl status hbtui-metrics.timer there."

  - name: a group is down, another was stopped by an operator, and an alarm brings its sentence
    interval: 15s
    input_series:
      - {series: 'hbcore_group_enabled{instance="a",cluster="shop",group="web"}', values: 1x40}
      - {series: 'hbcore_group_enabled{instance="a",cluster="shop",group="db"}', values: 0x40}
      - {series: 'hbcore_group_state{instance="a",cluster="shop",group="web",state="started"}', values: 0x40}
      - {series: 'hbcore_group_state{instance="a",cluster="shop",group="db",state="started"}', values: 0x40}
      - {series: 'hbcore_alarm{instance="a",cluster="shop",code="c",subject="b \"1\"",severity="warning",text="Why."}', values: 1x40}
    alert_rule_test:
      - eval_time: 3m
        alertname: HbtuiGroupDown
        exp_alerts:
          - exp_labels: {cluster: shop, group: web, severity: critical}
            exp_annotations:
              summary: Group web is not running on any node
              description: Run hbctl status for the cause, and hbctl resource logs RESOURCE for the script output.
      - eval_time: 3m
        alertname: HbtuiAlarm
        exp_alerts:
          - exp_labels: {cluster: shop, code: c, subject: 'b "1"', severity: warning}
            exp_annotations:
              summary: Why.
              description: Alarm in cluster shop. Run hbctl status for details.

  - name: two groups are in maintenance, and the owner of one is lost
    interval: 15s
    input_series:
      - {series: 'hbcore_group_enabled{instance="a",cluster="shop",group="web"}', values: 1x40}
      - {series: 'hbcore_group_enabled{instance="a",cluster="shop",group="db"}', values: 1x40}
      - {series: 'hbcore_group_state{instance="a",cluster="shop",group="web",state="maintenance"}', values: 1x40}
      - {series: 'hbcore_group_state{instance="a",cluster="shop",group="db",state="maintenance"}', values: 1x40}
      - {series: 'hbcore_alarm{instance="a",cluster="shop",code="maintenance-owner-lost",subject="web"}', values: 1x40}
    alert_rule_test:
      - eval_time: 3m
        alertname: HbtuiGroupDown
        exp_alerts:
          - exp_labels: {cluster: shop, group: web, severity: critical}
            exp_annotations:
              summary: Group web is not running on any node
              description: Run hbctl status for the cause, and hbctl resource logs RESOURCE for the script output.

  - name: all nodes are gone
    interval: 1m
    input_series:
      - {series: 'hbcore_info{instance="a",cluster="shop",node="a"}', values: 1x10 stale}
      - {series: 'hbcore_info{instance="b",cluster="shop",node="b"}', values: 1x5 stale}
    alert_rule_test:
      - {eval_time: 10m, alertname: HbtuiClusterSilent}
      - eval_time: 2h
        alertname: HbtuiClusterSilent
        exp_alerts:
          - exp_labels: {cluster: shop, severity: critical}
            exp_annotations:
              summary: No node of cluster shop is responding
              description: All its services may be down. If the cluster was removed or renamed, this alert clears after a day.

  - name: one DRBD resource is disconnected, one resync advances, and another stalls
    interval: 1m
    input_series:
      - {series: 'hbcore_drbd_state{instance="a",cluster="shop",group="db",resource="r0",state="in-sync"}', values: 0x40}
      - {series: 'hbcore_drbd_state{instance="a",cluster="shop",group="db",resource="r0",state="resyncing"}', values: 0x40}
      - {series: 'hbcore_drbd_state{instance="a",cluster="shop",group="db",resource="r1",state="in-sync"}', values: 0x40}
      - {series: 'hbcore_drbd_state{instance="a",cluster="shop",group="db",resource="r1",state="resyncing"}', values: 1x40}
      - {series: 'hbcore_drbd_resync_ratio{instance="a",cluster="shop",group="db",resource="r1"}', values: 0+0.01x40}
      - {series: 'hbcore_drbd_resync_ratio{instance="a",cluster="shop",group="db",resource="r2"}', values: 0.5x40}
    alert_rule_test:
      - {eval_time: 10m, alertname: HbtuiReplicationDown}
      - eval_time: 20m
        alertname: HbtuiReplicationDown
        exp_alerts:
          - exp_labels: {cluster: shop, group: db, resource: r0, severity: critical}
            exp_annotations:
              summary: DRBD resource r0 of group db has not replicated for 15 minutes
              description: New data exists on one node only, and the group cannot fail over. Run hbctl drbd status.
      - eval_time: 35m
        alertname: HbtuiResyncStalled
        exp_alerts:
          - exp_labels: {cluster: shop, group: db, resource: r2, severity: warning}
            exp_annotations:
              summary: The resync of DRBD resource r2 of group db makes no progress
              description: The group cannot fail over until it has finished. Run hbctl drbd status, and check the replication link.

  - name: a Pacemaker resource has failed over, so its fail count on its new node is 0
    interval: 1m
    input_series:
      - {series: 'hbcore_resource_failures{instance="a",cluster="shop",group="web",resource="httpd"}', values: 0x5}
      - {series: 'hbcore_resource_failures{instance="a",cluster="shop",group="web",resource="disk"}', values: 0x5}
      - {series: 'hbcore_alarm{instance="a",cluster="shop",code="pcmk-failed",subject="httpd"}', values: 1x5}
    alert_rule_test:
      - eval_time: 2m
        alertname: HbtuiResourceFailed
        exp_alerts:
          - exp_labels: {cluster: shop, group: web, resource: httpd, severity: warning}
            exp_annotations:
              summary: httpd in group web has failed
              description: >-
                It may have recovered. See hbctl resource logs RESOURCE, and clear this alert with
                hbctl resource cleanup RESOURCE.
