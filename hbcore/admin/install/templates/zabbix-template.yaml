# hbtui: template for Zabbix 6.0 and newer, @MARK@.
# In Zabbix: Data collection > Templates > Import (6.0: Configuration > Templates), then link it to each node.
# The template uses the Zabbix agent to read the file that hbtui-metrics.timer writes.
zabbix_export:
  version: '6.0'
  date: '2026-12-24T00:00:00Z'
  groups:
    - uuid: a571c0d144b14fd4a87a9d9b2aa9fcd6
      name: Templates/Applications
  templates:
    - uuid: 47569c62db4f48e7b8730cabb3f96a64
      template: hbtui by Zabbix agent
      name: hbtui by Zabbix agent
      description: "hbtui high-availability clusters. Each node reports its view of the whole cluster. See docs/guide/monitoring.md."
      groups:
        - name: Templates/Applications
      macros:
        - macro: '{$HBTUI.FILE}'
          value: /var/lib/prometheus/node-exporter/hbtui.prom
          description: The file that hbtui-metrics.service writes
      items:
        - uuid: 7378f56519f34272b1d4af20c54bec0f
          name: 'hbtui: metrics'
          key: 'vfs.file.contents["{$HBTUI.FILE}"]'
          delay: 30s
          history: '0'
          trends: '0'
          value_type: TEXT
        - uuid: 48d7dbea4a3c448bac9f2c03d2fe109a
          name: 'hbtui: daemon up'
          type: DEPENDENT
          key: hbtui.up
          delay: '0'
          valuemap:
            name: hbtui yes or no
          preprocessing:
            - type: PROMETHEUS_PATTERN
              parameters: [hbcore_up, value, '']
          master_item:
            key: 'vfs.file.contents["{$HBTUI.FILE}"]'
          triggers:
            - uuid: ed3437e5f5ab4f5b8f3be4f3cecc6c7f
              expression: 'max(/hbtui by Zabbix agent/hbtui.up,#3)=0'
              name: 'hbtui: cluster daemon is not responding on {HOST.NAME}'
              priority: HIGH
              description: 'Groups cannot fail over to this node. Run systemctl status hbcored on it.'
            - uuid: 41ce9d83d0994e9c8c64bf86b613920b
              expression: 'nodata(/hbtui by Zabbix agent/hbtui.up,5m)=1'
              name: 'hbtui: {HOST.NAME} has no metrics'
              priority: WARNING
              description: 'On the node: hbctl system install monitoring; systemctl enable --now hbtui-metrics.timer'
        - uuid: 5fa5681177f649189c1a2f3cb97f1c81
          name: 'hbtui: data timestamp'
          type: DEPENDENT
          key: hbtui.time
          delay: '0'
          trends: '0'
          value_type: FLOAT
          units: unixtime
          preprocessing:
            - type: PROMETHEUS_PATTERN
              parameters: [hbcore_data_timestamp_seconds, value, '']
          master_item:
            key: 'vfs.file.contents["{$HBTUI.FILE}"]'
          triggers:
            - uuid: 95fb538b027a4252bec2aba3e37da446
              expression: 'fuzzytime(/hbtui by Zabbix agent/hbtui.time,3m)=0'
              name: 'hbtui: cluster metrics from {HOST.NAME} are stale'
              priority: WARNING
              description: 'Check the clock on the node, then run systemctl status hbtui-metrics.timer there.'
        - uuid: 02e0e82c28da46c289480cb215bb6a28
          name: 'hbtui: critical alarms'
          type: DEPENDENT
          key: hbtui.alarms.critical
          delay: '0'
          trends: '0'
          value_type: TEXT
          description: 'The alarm messages, or "-" if there are none.'
          preprocessing:
            - type: PROMETHEUS_TO_JSON
              parameters: ['hbcore_alarm{severity="critical"}']
            - type: JAVASCRIPT
              parameters:
                - return JSON.parse(value).map(function (alarm) { return alarm.labels.text; }).join(' ') || '-';
          master_item:
            key: 'vfs.file.contents["{$HBTUI.FILE}"]'
          triggers:
            - uuid: d595e2d3b28e44b48975e8eb1a22b7e7
              expression: 'last(/hbtui by Zabbix agent/hbtui.alarms.critical)<>"-"'
              name: 'hbtui: the cluster has a critical alarm'
              event_name: 'hbtui: {?last(/{HOST.HOST}/hbtui.alarms.critical)}'
              priority: HIGH
              description: 'Run hbctl status for details.'
        - uuid: 2ac334b49c644982b3414ce1d7f1e315
          name: 'hbtui: warnings'
          type: DEPENDENT
          key: hbtui.alarms.warning
          delay: '0'
          trends: '0'
          value_type: TEXT
          description: 'The alarm messages, or "-" if there are none.'
          preprocessing:
            - type: PROMETHEUS_TO_JSON
              parameters: ['hbcore_alarm{severity="warning"}']
            - type: JAVASCRIPT
              parameters:
                - return JSON.parse(value).map(function (alarm) { return alarm.labels.text; }).join(' ') || '-';
          master_item:
            key: 'vfs.file.contents["{$HBTUI.FILE}"]'
          triggers:
            - uuid: 9f1105b9994244d0905f5e5e4f38dd06
              expression: 'last(/hbtui by Zabbix agent/hbtui.alarms.warning)<>"-"'
              name: 'hbtui: the cluster has a warning'
              event_name: 'hbtui: {?last(/{HOST.HOST}/hbtui.alarms.warning)}'
              priority: WARNING
              description: 'Run hbctl status for details.'
      discovery_rules:
        - uuid: e7ae3378f2574420b8cbba3484ad1bcc
          name: 'hbtui: groups'
          type: DEPENDENT
          key: hbtui.groups
          delay: '0'
          item_prototypes:
            - uuid: efd59b6466704c7bb5e181dfee3bc821
              name: 'hbtui: group {#GROUP}'
              type: DEPENDENT
              key: 'hbtui.group.state["{#GROUP}"]'
              delay: '0'
              trends: '0'
              value_type: CHAR
              preprocessing:
                - type: PROMETHEUS_PATTERN
                  parameters: ['hbcore_group_state{group="{#GROUP}"} == 1', label, state]
                  error_handler: DISCARD_VALUE
              master_item:
                key: 'vfs.file.contents["{$HBTUI.FILE}"]'
            - uuid: 5feb7de832d9495bbc391b7cfb735e62
              name: 'hbtui: group {#GROUP} should run'
              type: DEPENDENT
              key: 'hbtui.group.enabled["{#GROUP}"]'
              delay: '0'
              valuemap:
                name: hbtui yes or no
              preprocessing:
                - type: PROMETHEUS_PATTERN
                  parameters: ['hbcore_group_enabled{group="{#GROUP}"}', value, '']
                  error_handler: DISCARD_VALUE
              master_item:
                key: 'vfs.file.contents["{$HBTUI.FILE}"]'
            - uuid: dd0a3ba8c97c4ae697bdf22513f52b8e
              name: 'hbtui: group {#GROUP} runs on this node'
              type: DEPENDENT
              key: 'hbtui.group.active["{#GROUP}"]'
              delay: '0'
              valuemap:
                name: hbtui yes or no
              preprocessing:
                - type: PROMETHEUS_PATTERN
                  parameters: ['hbcore_group_active{group="{#GROUP}"}', value, '']
                  error_handler: DISCARD_VALUE
              master_item:
                key: 'vfs.file.contents["{$HBTUI.FILE}"]'
          trigger_prototypes:
            - uuid: 5d7786df74a9496e8d8579bb49da1e68
              expression: 'count(/hbtui by Zabbix agent/hbtui.group.state["{#GROUP}"],#3,"ne","started")=3 and last(/hbtui by Zabbix agent/hbtui.group.state["{#GROUP}"])<>"maintenance" and last(/hbtui by Zabbix agent/hbtui.group.enabled["{#GROUP}"])=1'
              name: 'hbtui: group {#GROUP} is not running on any node'
              opdata: '{ITEM.LASTVALUE1}'
              priority: HIGH
              description: 'Run hbctl status for the cause, and hbctl resource logs RESOURCE for the script output.'
          master_item:
            key: 'vfs.file.contents["{$HBTUI.FILE}"]'
          lld_macro_paths:
            - lld_macro: '{#GROUP}'
              path: '$.labels.group'
          preprocessing:
            - type: PROMETHEUS_TO_JSON
              parameters: [hbcore_group_enabled]
        - uuid: 85068afcc80144ceb630cd249f381ada
          name: 'hbtui: links'
          type: DEPENDENT
          key: hbtui.links
          delay: '0'
          item_prototypes:
            - uuid: 2d4ab7e618b24f929c3ea12eed3a980a
              name: 'hbtui: link {#LINK} from {#PEER}'
              type: DEPENDENT
              key: 'hbtui.link.state["{#LINK}","{#PEER}"]'
              delay: '0'
              trends: '0'
              value_type: CHAR
              preprocessing:
                - type: PROMETHEUS_PATTERN
                  parameters: ['hbcore_link_state{link="{#LINK}",peer="{#PEER}"} == 1', label, state]
                  error_handler: DISCARD_VALUE
              master_item:
                key: 'vfs.file.contents["{$HBTUI.FILE}"]'
          master_item:
            key: 'vfs.file.contents["{$HBTUI.FILE}"]'
          lld_macro_paths:
            - lld_macro: '{#LINK}'
              path: '$.labels.link'
            - lld_macro: '{#PEER}'
              path: '$.labels.peer'
          preprocessing:
            - type: PROMETHEUS_TO_JSON
              parameters: ['hbcore_link_state{state="up"}']
      valuemaps:
        - uuid: ec5bb675e48546aba2b1296deaec4876
          name: hbtui yes or no
          mappings:
            - {value: '0', newvalue: 'no'}
            - {value: '1', newvalue: 'yes'}
