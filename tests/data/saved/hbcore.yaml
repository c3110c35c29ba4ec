# Settings
schema: 1
timing: {grace: 20, fence_delay: 15}
fencing:
  node1:
    agent: fence_ipmilan
    ip: 198.51.100.1
    username: admin
    password_file: secrets/ipmi
  node2: {agent: fence_apc, ip: "198.51.100.2", plug: 2}
checks:
  up:
    run: test ! -e "/etc/down"
groups:
  192.0.2.101:
    prefer: [node1]
    checks: [up]
    hooks:
      active: /usr/bin/logger -t 'web' active
    resources:
      Dummy:
        params:
          options: -p 5433
